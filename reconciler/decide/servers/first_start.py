"""Tells a resource that the cluster has run from one that is new to it."""

from reconciler.decide.records import GroupStatus, Ownership
from reconciler.decide.snapshot import Snapshot, resource_digest

FROM_BACKUP = "restored"
"""Replaces the digest of a `primary-replica` resource in `Ownership.proven` after a restore.

The cluster may have promoted any server since the backup, so the next promotion is a first one.
"""


def awaits_promotion(record: Ownership, status: GroupStatus | None, resource: str) -> bool:
    """Return whether the resource has had no primary since a restore. `status` is the owner's."""
    is_promoted = status is not None and status.epoch == record.epoch and resource in status.proven
    return (record.proven or {}).get(resource) == FROM_BACKUP and not is_promoted


def proven_digests(snapshot: Snapshot, record: Ownership) -> frozenset[str] | None:
    """Return the digests of the specs that have started; None if the record does not say.

    A primary from before a restore is among them, or its group could go online without it.
    """
    if record.proven is None:
        return None
    resources = snapshot.specs.resources
    return frozenset(
        resource_digest(resources[name]) if digest == FROM_BACKUP and name in resources else digest
        for name, digest in record.proven.items()
    )


def has_run(snapshot: Snapshot, group: str, resource: str) -> bool:
    """Return whether the cluster has ever started the resource successfully.

    Older coordinators do not record this, and a restore drops it. Then every resource counts as
    started, except a `primary-replica` resource, which must have been added later.
    """
    owned = snapshot.ownerships.get(group)
    if owned is None:
        return False
    told = snapshot.group_status.get((owned.record.owner or "", group))
    proven, cloned = owned.record.proven, snapshot.specs.cloned.get(group)
    if awaits_promotion(owned.record, told, resource):
        return False
    has_roles = cloned is not None and cloned.one_primary and cloned.promotable == resource
    if (proven is None and not has_roles) or (proven and proven.get(resource)):
        return True
    return told is not None and resource in told.proven
