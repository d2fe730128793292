"""Finds the later operations that a stuck or waiting operation must give way to.

A group's operations run in order, and one that has begun cannot be cancelled. Without this, the
command that the group's status advises would wait behind it forever, and a move that is repeated
with `preempt` would run twice.
"""

from collections.abc import Iterator

from reconciler.decide.operations.paused import refusal_by_pause
from reconciler.decide.operations.recovery_lock import recovery_before
from reconciler.decide.operations.steps import open_operations
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import (
    Operation,
    OperationKind,
    OperationPhase,
    Ownership,
    Phase,
    Requester,
)
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.first_primary import awaits_checks
from reconciler.decide.roles.instances import has_one_primary, holder, role_of
from reconciler.decide.snapshot import Snapshot


def overtakers(snapshot: Snapshot, operation: Operation, record: Ownership) -> Iterator[Operation]:
    """Yield the later stops and forced starts that this operation holds up, if it is stuck."""
    verdict = snapshot.verdicts.get(record.group)
    is_blocked = verdict is not None and verdict.record.phase is Phase.BLOCKED
    for stored in open_operations(snapshot):
        later = stored.record
        if later.target != operation.target or later.id <= operation.id:
            continue
        if later.kind is OperationKind.STOP:
            is_way_out = is_blocked or _promotion_waits(snapshot, record)
        else:
            is_way_out = bool(later.forced) and is_blocked and not runs(snapshot, record.group)
        if is_way_out and not _is_held_back(snapshot, later):
            yield later


def preempting_moves(snapshot: Snapshot, move: Operation) -> Iterator[Operation]:
    """Yield the later moves with `preempt` of the same group, if this is a pending manual move."""
    is_pending = move.kind is OperationKind.MOVE and move.phase is OperationPhase.PENDING
    if not is_pending or move.requester is not Requester.PERSON or move.move_back:
        return
    for stored in open_operations(snapshot):
        later = stored.record
        is_move = later.kind is OperationKind.MOVE and later.target == move.target
        if is_move and later.preempt and later.id > move.id and not _is_held_back(snapshot, later):
            yield later


def _is_held_back(snapshot: Snapshot, operation: Operation) -> bool:
    # A wait for other groups does not count: its timeout starts only at the head of the queue.
    return bool(refusal_by_pause(snapshot, operation) or recovery_before(snapshot, operation))


def _promotion_waits(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether the owner waits for its promotion without a timeout."""
    group = record.group
    owner = holder(snapshot, group) if has_one_primary(snapshot, group) else None
    if owner is None or record.releasing:
        return False
    # A new session may mean a restarted agent, which applies a consent only to a running primary.
    session = snapshot.sessions.get(owner)
    is_same_session = session is not None and session.record.incarnation == record.incarnation
    is_primary = role_of(snapshot, group, owner) is InstanceRole.PRIMARY
    is_forced = bool(record.is_forced) and (is_same_session or is_primary)
    return awaits_checks(snapshot, group, owner, is_forced=is_forced)
