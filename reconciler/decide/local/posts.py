"""Finds the failure that an external monitoring system has reported for this server."""

from reconciler.decide.records.notices import PostedFailure
from reconciler.decide.snapshot import Snapshot


def posted_failure(snapshot: Snapshot | None, monitor: str) -> PostedFailure | None:
    """Return the failure that an external monitor reported for this server, or None.

    A report about an earlier run of the monitored group is ignored.
    """
    if snapshot is None or (stored := snapshot.posts.get(f"{monitor}.{snapshot.me}")) is None:
        return None
    for group, epoch in stored.record.epochs.items():
        owned = snapshot.ownerships.get(group)
        if owned is None or owned.record.epoch != epoch:
            return None
    return stored.record
