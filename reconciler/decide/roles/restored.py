"""Removes the mark that a restore leaves on a group, once the chosen primary runs.

The owner's status shows the promotion too, but a power loss of all servers replaces that status.
"""

from collections.abc import Iterator

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.servers.first_start import FROM_BACKUP, has_run
from reconciler.decide.servers.membership import unreadable
from reconciler.decide.servers.store_life import first_epoch
from reconciler.decide.snapshot import Snapshot


def record_promotions(snapshot: Snapshot, keys: Keys) -> Iterator[Write]:
    for group, cloned in sorted(snapshot.specs.cloned.items()):
        stored, resource = snapshot.ownerships.get(group), cloned.promotable
        if stored is None or unreadable(snapshot, keys.group(group)) is not None:
            continue
        record, known = stored.record, stored.record.proven or {}
        is_chosen = known.get(resource) == FROM_BACKUP and record.epoch > first_epoch(snapshot)
        if is_chosen and has_run(snapshot, group, resource):
            digest = snapshot.group_status[record.owner or "", group].proven[resource]
            new = record.model_copy(update={"proven": known | {resource: digest}})
            yield Write(keys.group(group), new, stored.mod_revision)
