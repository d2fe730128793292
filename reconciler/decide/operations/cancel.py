"""Cancels an operation that has not taken effect yet.

Only the coordinator cancels an operation, in the same decision that would otherwise carry it out.
An operation reported as *cancelled* has therefore not taken effect. The exception is the start of a
group with instances: the group stays wanted, and only a stop ends them.
"""

from dataclasses import dataclass

from reconciler.decide.actions import Advice, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.mirror_requests import MIRROR_KINDS
from reconciler.decide.operations.recovery_lock import GROUP_KINDS
from reconciler.decide.operations.steps import CLOSED, finish, open_operations
from reconciler.decide.records import Operation, OperationKind, OperationPhase
from reconciler.decide.servers.membership import slot_open
from reconciler.decide.snapshot import Snapshot


@dataclass(frozen=True, slots=True)
class CancelPlan:
    """The writes that cancel operations. `ended` has the ids of the operations that they finish."""

    writes: tuple[Write, ...] = ()
    ended: frozenset[str] = frozenset()


def plan_cancels(snapshot: Snapshot, keys: Keys) -> CancelPlan:
    """Plan the writes that complete each cancel request and cancel the operation that it names."""
    writes: list[Write] = []
    ended: set[str] = set()
    for stored in open_operations(snapshot):
        request = stored.record
        if request.kind is not OperationKind.CANCEL:
            continue
        name = request.target.removeprefix("operation/")
        found = snapshot.operations.get(name)
        ended.add(request.id)
        if found is None or found.record.phase in CLOSED or name in ended:
            text = f"there is no pending or running operation {name}"
            writes.append(finish(snapshot, keys, stored, False, text))
            continue
        obstacle = why_not(snapshot, found.record)
        if obstacle is not None:
            writes.append(finish(snapshot, keys, stored, False, obstacle))
            continue
        who = request.who or "an operator"
        ended.add(name)
        writes.append(finish(snapshot, keys, found, False, f"cancelled by {who}"))
        text = f"{found.record.kind.value} {found.record.target} was cancelled"
        writes.append(finish(snapshot, keys, stored, True, text))
    return CancelPlan(tuple(writes), frozenset(ended))


def why_not(snapshot: Snapshot, operation: Operation) -> str | Advice | None:
    """Explain why this operation cannot be cancelled any more; None if it can."""
    scope, _, name = operation.target.partition("/")
    if operation.kind in MIRROR_KINDS:
        begun = operation.phase is not OperationPhase.PENDING
        return f"{operation.kind.value} {operation.target} has already begun" if begun else None
    if operation.kind is OperationKind.RESTART:
        return None  # the instance whose turn it is starts again by itself
    if scope == "resource":
        opposite = "start" if operation.kind is OperationKind.STOP else "stop"
        text = (
            f"the {operation.kind.value} of a single resource takes effect at once; undo it instead"
        )
        return Advice(text, f"clusterctl {opposite} {operation.target}")
    if operation.kind is OperationKind.HOLD:
        text = "an agent hold cannot be cancelled; release it instead"
        return Advice(text, f"clusterctl agent release --server {name}")
    if operation.kind in GROUP_KINDS:  # a full transaction can leave it pending after it began
        stored = snapshot.ownerships.get(name)
        begun = stored is not None and stored.record.operation == operation.id
        return f"{operation.kind.value} {operation.target} has already begun" if begun else None
    if operation.phase is OperationPhase.PENDING:
        return None
    if operation.kind is OperationKind.FENCE_DRILL:
        return f"the fence drill of {name} has already begun; it ends by powering {name} on again"
    if operation.kind is OperationKind.FENCE and slot_open(snapshot):
        slot = snapshot.fence_slot
        if slot is not None and slot.record.victim == name:
            return f"{name} is already being powered off"
    return None
