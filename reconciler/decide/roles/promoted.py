"""Records in a group's ownership that its first or forced promotion has succeeded.

The owner's status shows that too, but it does not outlast every restart of the agent.
"""

from collections.abc import Iterator

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.records import Phase
from reconciler.decide.servers.first_start import FROM_BACKUP
from reconciler.decide.servers.membership import unreadable
from reconciler.decide.servers.store_life import first_epoch
from reconciler.decide.snapshot import Snapshot


def record_promotions(snapshot: Snapshot, keys: Keys) -> Iterator[Write]:
    for group, cloned in sorted(snapshot.specs.cloned.items()):
        stored = snapshot.ownerships.get(group) if cloned.one_primary else None
        if stored is None or unreadable(snapshot, keys.group(group)) is not None:
            continue
        record, known = stored.record, stored.record.proven or {}
        status = snapshot.group_status.get((record.owner or "", group))
        if status is None or status.epoch != record.epoch or record.epoch <= first_epoch(snapshot):
            continue
        if record.releasing or _follows_a_leaving_group(snapshot, group):
            continue  # `stops_early` compares the revisions of both records
        # Until the group is online, the resources that start later would be recorded as new.
        is_complete = status.phase is Phase.ONLINE
        is_unrecorded = record.is_forced or cloned.promotable not in known
        is_due = (is_unrecorded and is_complete) or known.get(cloned.promotable) == FROM_BACKUP
        if is_due and cloned.promotable in status.proven:
            # The admin's consent must not cover a database that is added to the group later.
            new = record.model_copy(update={"proven": known | status.proven, "is_forced": None})
            yield Write(keys.group(group), new, stored.mod_revision)


def _follows_a_leaving_group(snapshot: Snapshot, group: str) -> bool:
    leader = snapshot.ownerships.get(snapshot.specs.relations.leader.get(group, ""))
    return leader is not None and leader.record.releasing
