"""Tells a resource that the cluster has run from one that is new to it."""

from reconciler.decide.snapshot import Snapshot


def has_run(snapshot: Snapshot, group: str, resource: str) -> bool:
    """Return whether the cluster has ever started the resource successfully.

    Older coordinators do not record this, and a restore drops it. Neither applies to a group that
    had a primary at the time, so a `primary-replica` resource is new if nothing is recorded.
    """
    owned = snapshot.ownerships.get(group)
    if owned is None:
        return False
    told = snapshot.group_status.get((owned.record.owner or "", group))
    proven, cloned = owned.record.proven, snapshot.specs.cloned.get(group)
    has_roles = cloned is not None and cloned.one_primary and cloned.promotable == resource
    if (proven is None and not has_roles) or (proven and proven.get(resource)):
        return True
    return told is not None and resource in told.proven
