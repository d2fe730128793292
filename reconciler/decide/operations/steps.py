"""Advances an operation: starts it, makes it wait, or ends it with a message."""

from reconciler.decide.actions import Advice, Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.records import Operation, OperationPhase
from reconciler.decide.snapshot import Snapshot, Stored

CLOSED = (OperationPhase.DONE, OperationPhase.FAILED)


def in_order(snapshot: Snapshot) -> list[Stored[Operation]]:
    """Return all operations, oldest first. Their ids sort by time."""
    return [snapshot.operations[i] for i in sorted(snapshot.operations)]


@memoized
def open_operations(snapshot: Snapshot) -> list[Stored[Operation]]:
    return [stored for stored in in_order(snapshot) if stored.record.is_open]


def finish(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation], ok: bool, result: str | Advice
) -> Write:
    """Return the write that completes an operation with the given result.

    If `result` is an `Advice`, its suggested command is also stored in `next_command`.
    """
    record = stored.record.model_copy(
        update={
            "phase": OperationPhase.DONE if ok else OperationPhase.FAILED,
            "result": str(result),
            "next_command": result.next_command if isinstance(result, Advice) else "",
            "finished_wall": snapshot.wall,
        }
    )
    event = Reason.of(
        "operation_finished" if ok else "operation_failed",
        operation=record.id,
        kind=record.kind.value,
        target=record.target,
        result=record.result,
        who=record.who,
    )
    depends = () if ok else _same_ownership(snapshot, keys, record.target)
    return Write(keys.operation(record.id), record, stored.mod_revision, event, depends)


def _same_ownership(snapshot: Snapshot, keys: Keys, target: str) -> tuple[tuple[str, int], ...]:
    """Return the condition that no late commit has begun the operation since this snapshot."""
    scope, _, name = target.partition("/")
    if scope != "group" or keys.group(name) in snapshot.unreadable:
        return ()
    stored = snapshot.ownerships.get(name)
    return ((keys.group(name), stored.mod_revision if stored else 0),)


def running(keys: Keys, stored: Stored[Operation]) -> Write | None:
    if stored.record.phase is OperationPhase.RUNNING:
        return None
    record = stored.record.model_copy(
        update={"phase": OperationPhase.RUNNING, "result": "", "begun": True}
    )
    event = Reason.of(
        "operation_started",
        operation=record.id,
        kind=record.kind.value,
        target=record.target,
        who=record.who,
    )
    return Write(keys.operation(record.id), record, stored.mod_revision, event)


def waiting_for(
    keys: Keys, stored: Stored[Operation], reason: str, since_wall: float = 0.0
) -> Write | None:
    """Return the write that records why the operation waits; None if that is already stored.

    `since_wall`, if given, is stored as the start of the wait.
    """
    if stored.record.result == reason:
        return None
    changes = {"result": reason, "waits_since_wall": since_wall or stored.record.waits_since_wall}
    record = stored.record.model_copy(update=changes)
    event = Reason.of(
        "operation_waits",
        operation=record.id,
        kind=record.kind.value,
        target=record.target,
        reason=reason,
        who=record.who,
    )
    return Write(keys.operation(record.id), record, stored.mod_revision, event)
