"""Selects the current operation of each group, and decides when each operation has ended.

Every operation ends as done or failed, with a message.
"""

from collections.abc import Iterable, Sequence, Set
from dataclasses import dataclass

from reconciler.decide.actions import Advice, Effect, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.adoption_requests import forget_step
from reconciler.decide.operations.drill_requests import drill_step
from reconciler.decide.operations.fence_requests import confirm_step, fence_step
from reconciler.decide.operations.group_order import others_before
from reconciler.decide.operations.group_requests import group_step, why_replaced
from reconciler.decide.operations.instance_restart import restart_step
from reconciler.decide.operations.mirror_requests import mirror_step
from reconciler.decide.operations.paused import refusal_by_pause
from reconciler.decide.operations.recovery_lock import GROUP_KINDS, recovery_before
from reconciler.decide.operations.steps import (
    CLOSED,
    finish,
    in_order,
    open_operations,
    running,
    waiting_for,
)
from reconciler.decide.records import (
    Drill,
    Operation,
    OperationKind,
    OperationPhase,
)
from reconciler.decide.records.maintenance import CLUSTER
from reconciler.decide.servers.agent_hold import hold_step
from reconciler.decide.servers.drain import drain_result, in_procedure, plan_cordon, plan_undrain
from reconciler.decide.snapshot import Snapshot, Stored

KEEP_FINISHED_S = 3600.0


@dataclass(frozen=True, slots=True)
class OperationsPlan:
    """The next steps of all operations.

    `ended` holds the ids of the operations that this plan finishes or refuses. The rest of the
    decision ignores these operations.
    """

    writes: tuple[Write, ...] = ()
    effects: tuple[Effect, ...] = ()
    bypass: str | None = None
    cleared: frozenset[str] = frozenset()
    ended: frozenset[str] = frozenset()


def operation_for(snapshot: Snapshot, group: str, ended: Set[str]) -> Operation | None:
    """Return the group's oldest open operation, which is processed before all later ones.

    Return None if there is none, or if this decision finishes it (its id is in `ended`).
    """
    for stored in open_operations(snapshot):
        if recovery_before(snapshot, stored.record) or others_before(snapshot, stored.record):
            continue
        if stored.record.target == f"group/{group}" and stored.record.kind in GROUP_KINDS:
            if why_replaced(snapshot, stored.record, ended):
                continue
            return None if stored.record.id in ended else stored.record
    return None


def plan_operations(
    snapshot: Snapshot,
    keys: Keys,
    just_fenced: Set[str] = frozenset(),
    cancelled: Set[str] = frozenset(),
) -> OperationsPlan:
    """Plan the next step of every operation, except for changes of group ownership.

    `just_fenced` lists the servers whose fence record this decision already writes; a
    `confirm-fence` must not write that record again. `cancelled` holds the ids of operations that
    this decision already cancels.
    """
    writes: list[Write] = []
    effects: list[Effect] = []
    bypass: str | None = None
    cleared: set[str] = set()
    started: set[str] = set()
    settled = {f"server/{name}" for name in just_fenced}
    ended: set[str] = set()
    for stored in open_operations(snapshot):
        operation = stored.record
        if operation.id in cancelled:
            continue
        step: Write | None
        if (paused := refusal_by_pause(snapshot, operation)) is not None:
            step = finish(snapshot, keys, stored, False, paused)
        elif replaced := why_replaced(snapshot, operation, cancelled):
            step = finish(snapshot, keys, stored, False, replaced)
        elif recovery_before(snapshot, operation):
            step = waiting_for(keys, stored, recovery_before(snapshot, operation))
        elif operation.kind in GROUP_KINDS:
            first = operation.target not in started
            started |= set() if others_before(snapshot, operation) else {operation.target}
            step = group_step(snapshot, keys, stored) if first else None
        elif operation.kind is OperationKind.RESTART:
            step = restart_step(snapshot, keys, stored)
        elif operation.kind is OperationKind.BYPASS_BARRIER:
            bypass = operation.id
            step = finish(snapshot, keys, stored, True, "startup barrier bypassed")
        elif operation.kind is OperationKind.CLEAR and operation.target.startswith("server/"):
            step = _clear_server(snapshot, keys, stored)
        elif operation.kind is OperationKind.CLEAR:
            name = operation.target.removeprefix("group/")
            known = name in snapshot.specs.groups
            cleared |= {name} if known else set()
            text = "failures cleared" if known else f"there is no group {name}"
            step = finish(snapshot, keys, stored, known, text)
        else:
            found = _step_with_records(snapshot, keys, stored, settled, writes)
            if found is None:
                continue
            step, records, probes = found
            writes.extend(records)
            effects.extend(probes)
        if step is not None:
            writes.append(step)
            if isinstance(step.record, Operation) and step.record.phase in CLOSED:
                ended.add(operation.id)
    writes.extend(_forget_old(snapshot, keys))
    return OperationsPlan(
        tuple(writes), tuple(effects), bypass, frozenset(cleared), frozenset(ended | cancelled)
    )


def _step_with_records(
    snapshot: Snapshot,
    keys: Keys,
    stored: Stored[Operation],
    settled: set[str],
    earlier: Sequence[Write],
) -> tuple[Write | None, Iterable[Write], Iterable[Effect]] | None:
    """Plan an operation that may also write records of a server or a mirror.

    Return (the operation's write, the other writes, the effects). Return None if an earlier
    operation on the same object must go first. `settled` lists the servers whose fence record this
    decision already writes.
    """
    operation = stored.record
    if operation.kind is OperationKind.FENCE:
        return fence_step(snapshot, keys, stored), (), ()
    if operation.kind is OperationKind.CONFIRM_FENCE:
        if operation.target in settled:
            return None
        settled.add(operation.target)
        step, probes, proof = confirm_step(snapshot, keys, stored)
        return step, proof, probes
    if operation.kind is OperationKind.FENCE_DRILL:
        if operation.target in settled or any(isinstance(w.record, Drill) for w in earlier):
            return None
        step, records = drill_step(snapshot, keys, stored)
    elif operation.kind in (OperationKind.DRAIN, OperationKind.UNDRAIN):
        cordon = keys.cordon(operation.target.removeprefix("server/"))
        if any(write.key == cordon for write in earlier):
            return None  # it would decide on a record that this decision changes
        step, records = _drain_step(snapshot, keys, stored)
    elif operation.kind in (OperationKind.HOLD, OperationKind.RELEASE_HOLD):
        step, records = _hold_step(snapshot, keys, stored)
    elif operation.kind is OperationKind.FORGET_RELEASE:
        step, records = forget_step(snapshot, keys, stored)
    else:
        step, records = _mirror_step(snapshot, keys, stored)
    written = {write.key for write in earlier}
    return None if any(write.key in written for write in records) else (step, records, ())


def _clear_server(snapshot: Snapshot, keys: Keys, stored: Stored[Operation]) -> Write:
    """Return the write that completes the operation `clear server/NAME`.

    When that server sees the result, it resets its count of final actions.
    """
    server = stored.record.target.removeprefix("server/")
    known = server in snapshot.specs.servers
    text = f"the count of final actions of {server} was reset"
    return finish(snapshot, keys, stored, known, text if known else f"there is no server {server}")


def _drain_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation]
) -> tuple[Write | None, list[Write]]:
    """Advance a drain or undrain, and return (the operation's write or None, other writes).

    A drain begins by storing the server's `Cordon` record, which makes its groups move away.
    """
    operation = stored.record
    server = operation.target.removeprefix("server/")
    if server not in snapshot.specs.servers:
        return finish(snapshot, keys, stored, False, f"there is no server {server}"), []
    if operation.kind is OperationKind.UNDRAIN:
        if in_procedure(snapshot, server):
            procedure = snapshot.procedures[CLUSTER].record
            busy = f"the {procedure.kind.value} is still in progress on {server}; end it first"
            return finish(snapshot, keys, stored, False, Advice(busy, procedure.cancel_command)), []
        end, text = plan_undrain(snapshot, keys, operation)
        return finish(snapshot, keys, stored, True, text), [end] if end else []
    if operation.phase is OperationPhase.PENDING:
        cordon = plan_cordon(snapshot, keys, operation)
        return running(keys, stored), [cordon] if cordon else []
    result = drain_result(snapshot, server)
    is_ended = server not in snapshot.cordons and keys.cordon(server) not in snapshot.unreadable
    if result is None and is_ended:
        result = False, f"the drain of {server} was ended before all groups had left"
    return (finish(snapshot, keys, stored, *result) if result else None), []


def _hold_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation]
) -> tuple[Write | None, list[Write]]:
    result, hold = hold_step(snapshot, keys, stored.record)
    records = [hold] if hold else []
    if result is not None:
        return finish(snapshot, keys, stored, *result), records
    return running(keys, stored), records


def _mirror_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation]
) -> tuple[Write | None, list[Write]]:
    found = mirror_step(snapshot, keys, stored.record)
    if found.result is not None:
        records = [found.record] if found.record else []
        return finish(snapshot, keys, stored, *found.result), records
    if found.to is None:
        return None, []
    named = stored.record.model_copy(update={"to": found.to})
    return running(keys, Stored(named, stored.mod_revision, stored.seen_at)), []


def _forget_old(snapshot: Snapshot, keys: Keys) -> list[Write]:
    return [
        Write(keys.operation(stored.record.id), None, stored.mod_revision)
        for stored in in_order(snapshot)
        if stored.record.finished_wall is not None
        and snapshot.wall - stored.record.finished_wall > KEEP_FINISHED_S
    ][:20]
