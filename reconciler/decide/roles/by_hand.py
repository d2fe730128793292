"""Recognises a switchover that an operator has made by hand in maintenance mode.

The new primary may have taken writes since, so the group follows it instead of demoting it.
"""

from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles import instances
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.snapshot import Snapshot


def switchover_mark(resource: str) -> str:
    """Return the attribute of a server whose instance was promoted in maintenance mode."""
    return f"promoted-in-pause-{resource}"


def switched_to(snapshot: Snapshot, group: str) -> str | None:
    """Return the server that was made the only primary in place of the group's owner, if any."""
    stored = snapshot.ownerships.get(group)
    if stored is None or not instances.has_one_primary(snapshot, group):
        return None
    owner, found = stored.record.owner, instances.primaries(snapshot, group)
    if len(found) != 1 or found[0] == owner or instances.has_diverged(snapshot, group, found[0]):
        return None
    is_held = owner is not None and proof_of_stop(snapshot, stored.record) is None
    if is_held and instances.role_of(snapshot, group, owner or "") in (None, InstanceRole.UNKNOWN):
        return None  # it may still be a primary
    mark = switchover_mark(snapshot.specs.cloned[group].promotable)
    return found[0] if mark in instances.attributes_of(snapshot, found[0]) else None


def to_be_demoted(snapshot: Snapshot, group: str) -> list[str]:
    """Return the primaries that the cluster demotes once the group is not paused."""
    stored = snapshot.ownerships.get(group)
    if stored is None or not instances.has_one_primary(snapshot, group):
        return []
    kept = (stored.record.owner, switched_to(snapshot, group))
    return [server for server in instances.primaries(snapshot, group) if server not in kept]
