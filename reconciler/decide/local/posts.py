"""Finds the failure that an outside monitor posted for this server."""

from reconciler.decide.records.notices import PostedFailure
from reconciler.decide.snapshot import Snapshot


def posted_failure(snapshot: Snapshot | None, monitor: str) -> PostedFailure | None:
    """Return the failure posted for this monitor here, unless it concerns an earlier run."""
    if snapshot is None or (stored := snapshot.posts.get(f"{monitor}.{snapshot.me}")) is None:
        return None
    for group, epoch in stored.record.epochs.items():
        owned = snapshot.ownerships.get(group)
        if owned is None or owned.record.epoch != epoch:
            return None
    return stored.record
