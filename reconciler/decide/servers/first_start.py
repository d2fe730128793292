"""Tells a resource that the cluster has run from one that is new to it."""

from reconciler.decide.snapshot import Snapshot


def has_run(snapshot: Snapshot, group: str, resource: str) -> bool:
    """Return whether the cluster has ever started the resource successfully.

    Coordinators of older versions do not record this information.
    """
    owned = snapshot.ownerships.get(group)
    if owned is None:
        return False
    told = snapshot.group_status.get((owned.record.owner or "", group))
    if owned.record.proven is None or owned.record.proven.get(resource):
        return True
    return told is not None and resource in told.proven
