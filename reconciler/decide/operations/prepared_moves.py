"""Delays a move until its target has prepared the group, which shortens the outage.

The move stays pending meanwhile: it can be cancelled, and is refused if its target drops out.
"""

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.ownership.preparation import likely_taker, open_moves
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import Operation, OperationKind, OperationPhase, Requester
from reconciler.decide.records.preparations import FEATURE, Prepared
from reconciler.decide.servers.membership import Standing, session_of, standing, unreadable
from reconciler.decide.snapshot import Snapshot, Stored

MAX_WAIT_S = 1.0


def waits_for_target(snapshot: Snapshot, stored: Stored[Operation]) -> bool:
    """Return whether the operation is a move that waits for its target to prepare the group."""
    move = stored.record
    if not _may_wait(move) or snapshot.now >= stored.seen_at + MAX_WAIT_S:
        return False
    group = move.target.removeprefix("group/")
    ownership = snapshot.ownerships.get(group)
    if ownership is None or not runs(snapshot, group) or ownership.record.releasing:
        return False
    if standing(snapshot, ownership.record.owner or "") is not Standing.ONLINE:
        return False
    target = likely_taker(snapshot, group, ownership.record, move) or ""
    session, prepared = session_of(snapshot, target), snapshot.preparations.get(target)
    if session is None or FEATURE not in session.record.features:
        return False
    return prepared is None or move.id not in prepared.record.operations


def _may_wait(operation: Operation) -> bool:
    is_new_move = operation.kind is OperationKind.MOVE and operation.phase is OperationPhase.PENDING
    # A move-back is requested only once, and would not be repeated after a refusal.
    is_typed = operation.requester is Requester.PERSON and not operation.move_back
    return is_new_move and is_typed and not operation.preempt


def waits_end(snapshot: Snapshot) -> list[float]:
    """Return the time at which each waiting move proceeds even if its target is not prepared."""
    moves = open_moves(snapshot).values()
    return [one.seen_at + MAX_WAIT_S for one in moves if waits_for_target(snapshot, one)]


def own_preparations(snapshot: Snapshot, keys: Keys) -> tuple[Write, ...]:
    """Return the write that lists the pending moves whose group this server is ready to receive."""
    key, stored = keys.preparation(snapshot.me), snapshot.preparations.get(snapshot.me)
    if not snapshot.local_prepared or unreadable(snapshot, key):
        return ()
    moves = (open_moves(snapshot).get(group) for group in snapshot.local_prepared)
    ready = {move.record.id for move in moves if move and _may_wait(move.record)}
    if ready.issubset(stored.record.operations if stored else ()):
        return ()
    record = Prepared(server=snapshot.me, operations=tuple(sorted(ready)))
    return (Write(key, record, stored.mod_revision if stored else 0),)
