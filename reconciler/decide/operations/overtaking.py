"""Ends a start or move that is stuck, once an admin has requested the way out.

A group's operations run in order, and one that has begun cannot be cancelled. Without this, the
command that the group's status advises would wait behind it forever.
"""

from reconciler.decide.operations.steps import open_operations
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import Operation, OperationKind, Phase
from reconciler.decide.roles.first_primary import why_not_first
from reconciler.decide.roles.instances import has_one_primary, holder
from reconciler.decide.roles.unchecked import doubted
from reconciler.decide.snapshot import Snapshot


def why_overtaken(snapshot: Snapshot, operation: Operation, group: str) -> str | None:
    """Explain why a start or move that has begun must give way to a later operation, or None."""
    verdict = snapshot.verdicts.get(group)
    is_blocked = verdict is not None and verdict.record.phase is Phase.BLOCKED
    for stored in open_operations(snapshot):
        later = stored.record
        if later.target != operation.target or later.id <= operation.id:
            continue
        if later.kind is OperationKind.STOP and (is_blocked or _promotion_waits(snapshot, group)):
            return f"group {group} was still waiting when its stop was requested"
        if later.forced and is_blocked and not runs(snapshot, group):
            return f"group {group} was still waiting when its start was forced"
    return None


def _promotion_waits(snapshot: Snapshot, group: str) -> bool:
    """Return whether the owner may wait without a timeout. Only it knows if it has a consent."""
    owner = holder(snapshot, group) if has_one_primary(snapshot, group) else None
    if owner is None:
        return False
    unseen = doubted(snapshot, group, owner, is_forced=False)
    return bool(unseen or why_not_first(snapshot, group, owner, is_forced=False))
