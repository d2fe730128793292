"""Forgets the deleted resources of unowned groups, so that they are new if created again.

Otherwise they would skip the checks of a first start, and a primary that was set up in between
would be demoted as one promoted by hand.
"""

from collections.abc import Iterator

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.records.agent_metadata import FOUND_PRIMARY
from reconciler.decide.roles.first_primary import NOT_FOUND
from reconciler.decide.servers.membership import owned_by, unreadable
from reconciler.decide.snapshot import Snapshot
from specs.instances import is_instance, plain_name


def forget_deleted(snapshot: Snapshot, keys: Keys) -> Iterator[Write]:
    writes = (*_forget_starts(snapshot, keys), *_forget_probes(snapshot, keys))
    return (write for write in writes if unreadable(snapshot, write.key) is None)


def _forget_starts(snapshot: Snapshot, keys: Keys) -> Iterator[Write]:
    for group, stored in sorted(owned_by(snapshot).get(None, {}).items()):
        known = stored.record.proven or {}
        kept = {name: known[name] for name in known if name in snapshot.specs.resources}
        if kept != known and plain_name(group) not in _with_instances(snapshot):
            # The name alone tells `apply` that the resource has run without roles.
            kept = dict.fromkeys(known, "") | kept
        if kept != known and not stored.record.left_on:
            new = stored.record.model_copy(update={"proven": kept})
            yield Write(keys.group(group), new, stored.mod_revision)


@memoized
def _with_instances(snapshot: Snapshot) -> set[str]:
    return {plain_name(name) for name in snapshot.ownerships if is_instance(name)}


def _forget_probes(snapshot: Snapshot, keys: Keys) -> Iterator[Write]:
    """Keep the mark of a primary that was found, because its server still has the only data."""
    for server, stored in sorted(snapshot.attributes.items()):
        kept = {
            name: value
            for name, value in stored.record.kept.items()
            if not (name.startswith(FOUND_PRIMARY) and value == NOT_FOUND)
            or name.removeprefix(FOUND_PRIMARY) in snapshot.specs.resources
        }
        if kept != stored.record.kept:
            new = stored.record.model_copy(update={"kept": kept})
            yield Write(keys.attributes(server), new, stored.mod_revision)
