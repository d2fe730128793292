"""Selects the current operation of each group, and decides when each operation has ended.

Every operation ends as done or failed, with a message.
"""

from collections.abc import Iterable, Sequence, Set
from dataclasses import dataclass, replace

from reconciler.decide.actions import Advice, Effect, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.adoption_requests import adoption_step, concerns, forget_step
from reconciler.decide.operations.drill_requests import drill_step
from reconciler.decide.operations.fence_requests import confirm_step, fence_step
from reconciler.decide.operations.group_order import others_before, wait_step
from reconciler.decide.operations.instance_restart import restart_step
from reconciler.decide.operations.mirror_requests import mirror_step
from reconciler.decide.operations.overtaking import overtakers, preempting_moves
from reconciler.decide.operations.paused import refusal_by_pause
from reconciler.decide.operations.prepared_moves import waits_for_target
from reconciler.decide.operations.recovery_lock import GROUP_KINDS, recovery_before
from reconciler.decide.operations.steps import (
    CLOSED,
    finish,
    in_order,
    open_operations,
    running,
    waiting_for,
)
from reconciler.decide.ownership.instance_needs import missing_partner
from reconciler.decide.ownership.placement import Placing, candidates
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.relations import Places, left_behind, places_of
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import (
    Candidate,
    Drill,
    Operation,
    OperationKind,
    OperationPhase,
    Ownership,
    Phase,
    Requester,
    Wanted,
)
from reconciler.decide.records.maintenance import CLUSTER
from reconciler.decide.roles.derived import RoleSpec
from reconciler.decide.roles.election import forced_start, why_election_is_unsafe
from reconciler.decide.roles.first_primary import is_first
from reconciler.decide.roles.instances import is_granted, needed_by, why_group_is_stopped
from reconciler.decide.servers.agent_hold import hold_step
from reconciler.decide.servers.drain import drain_result, in_procedure, plan_cordon, plan_undrain
from reconciler.decide.servers.membership import unreadable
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
            if _why_replaced(snapshot, stored.record, ended):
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
        elif replaced := _why_replaced(snapshot, operation, cancelled):
            step = finish(snapshot, keys, stored, False, replaced)
        elif recovery_before(snapshot, operation):
            step = waiting_for(keys, stored, recovery_before(snapshot, operation))
        elif operation.kind in GROUP_KINDS:
            first = operation.target not in started
            started |= set() if others_before(snapshot, operation) else {operation.target}
            step = _group_step(snapshot, keys, stored) if first else None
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


def _group_step(snapshot: Snapshot, keys: Keys, stored: Stored[Operation]) -> Write | None:
    operation = stored.record
    scope, _, name = operation.target.partition("/")
    if scope == "resource":
        return _resource_step(snapshot, keys, stored, name)
    if name not in snapshot.specs.groups:
        return finish(snapshot, keys, stored, False, f"there is no group {name}")
    if unreadable(snapshot, keys.group(name), keys.release(name)) is not None:
        return None
    ownership = snapshot.ownerships.get(name)
    record = ownership.record if ownership else None
    if concerns(snapshot, operation, record):
        return adoption_step(snapshot, keys, stored, record)
    if operation.phase is OperationPhase.PENDING:
        refusal = _refusal(snapshot, operation, name, record)
        if refusal is not None:
            return finish(snapshot, keys, stored, *refusal)
        if (wait := others_before(snapshot, operation)) is not None:
            return wait_step(snapshot, keys, stored, wait)
        return None if waits_for_target(snapshot, stored) else running(keys, stored)
    return _group_progress(snapshot, keys, stored, name, record)


def _refusal(
    snapshot: Snapshot, operation: Operation, name: str, record: Ownership | None
) -> tuple[bool, str | Advice] | None:
    """Return (ok, message) if the operation is unnecessary or impossible; None to proceed."""
    owner = record.owner if record else None
    if operation.kind is OperationKind.STOP:
        return None
    if (ended := _needless_result(snapshot, operation, name, record)) is not None:
        # A retry that was queued behind a stuck operation must not report a success.
        why = _why_overtaken(snapshot, operation, name, record) if record else None
        return (False, why) if why else ended
    if (other := missing_partner(snapshot, name)) is not None:
        text = f"group {name} runs only while group {other} is online"
        return False, Advice(text, f"clusterctl start group/{other}")
    places = places_of(snapshot)
    is_start = operation.kind is OperationKind.START
    placing = Placing(places=places, previous=owner, by_operator=True, instances=not is_start)
    doubt = why_election_is_unsafe(snapshot, name)
    if (doubt or operation.forced) and why_group_is_stopped(snapshot, name) is None:
        placing = replace(placing, instances=True)  # the start would wait in vain
    found = candidates(snapshot, name, replace(placing, forced=operation.forced))
    if operation.kind is OperationKind.MOVE:
        found = tuple(_taking_along(snapshot, name, c, places) for c in found)
    left = None if operation.kind is OperationKind.START else owner
    fit = [c for c in found if c.eligible and operation.to in (None, c.server) and c.server != left]
    if fit:
        return _unready(snapshot, operation, name, fit[0].server)
    leader = snapshot.specs.relations.leader.get(name, "")
    for group in filter(None, (name, leader)) if operation.to else ():
        if operation.to not in snapshot.specs.servers_of(group):
            why = f"it is not in the server list of group {group}"
            return False, f"{operation.to} cannot run group {name} ({why})"
    asked = [c for c in found if c.server != left and operation.to in (None, c.server)]
    said = "; ".join(f"{c.server}: {c.reason}" for c in asked)
    who = operation.to or "no other server"
    verb = "cannot" if operation.to else "can"
    text = f"{who} {verb} run group {name} ({said or 'the group lists no other server'})"
    if doubt and not operation.forced:
        return False, Advice(text, forced_start(name))
    if places.on.get(leader, operation.to) != operation.to:  # the leader chooses the server
        to = f" --to {operation.to}" if operation.to else ""
        return False, Advice(text, f"clusterctl move {leader}{to}")
    return False, text


def _unready(
    snapshot: Snapshot, operation: Operation, name: str, server: str
) -> tuple[bool, Advice] | None:
    """Refuse a move to a server that reports that it could not start the group.

    The report may be wrong, so the operator can override this.
    """
    is_move = operation.kind is OperationKind.MOVE and operation.requester is Requester.PERSON
    if not is_move or operation.even_unready or not runs(snapshot, name):
        return None
    if (lack := lacking(snapshot, name).get(server)) is None:
        return None
    text = f"{server} is not ready for group {name} ({lack}); fix that, or move the group anyway"
    return False, Advice(text, f"clusterctl move {name} --to {server} --force")


def _taking_along(snapshot: Snapshot, name: str, found: Candidate, places: Places) -> Candidate:
    """Return the candidate server, marked ineligible if a colocated group cannot run there."""
    left = left_behind(snapshot, name, found.server, places) if found.eligible else None
    return found.model_copy(update={"eligible": False, "reason": left}) if left else found


def _needless_result(
    snapshot: Snapshot, operation: Operation, name: str, record: Ownership | None
) -> tuple[bool, str | Advice] | None:
    """Return (ok, message) if the operation has nothing to do; otherwise None.

    That is the case if the group is already where it was requested, or if it is stopped and so
    cannot be moved.
    """
    owner = record.owner if record else None
    stopping = record is not None and record.releasing and record.wanted is Wanted.OFFLINE
    if operation.kind is OperationKind.MOVE and owner is None:
        text = f"group {name} is not running, so it cannot be moved"
        return False, Advice(text, f"clusterctl start group/{name}")
    if operation.kind is OperationKind.START and runs(snapshot, name) and not stopping:
        is_repeated = record is not None and record.is_forced and owner == operation.forced
        is_unmet = owner != operation.forced or is_first(snapshot, name)
        if operation.forced and not is_repeated and is_unmet:
            text = f"group {name} is owned by {owner}; stop it before you force its start"
            return False, Advice(text, f"clusterctl stop group/{name}")
        return True, f"group {name} is already owned by {owner}"
    if operation.kind is OperationKind.MOVE and operation.to == owner:
        return True, f"group {name} is already on {owner}"
    return None


def _group_progress(
    snapshot: Snapshot,
    keys: Keys,
    stored: Stored[Operation],
    name: str,
    record: Ownership | None,
) -> Write | None:
    operation = stored.record
    if record is None:
        return None
    if record.operation != operation.id:
        if (blocked := _blocked_start(snapshot, stored, name)) is not None:
            return finish(snapshot, keys, stored, False, blocked)
        # Another operation came first: its id is older, because its clock is behind.
        ended = None if record.releasing else _needless_result(snapshot, operation, name, record)
        return finish(snapshot, keys, stored, *ended) if ended is not None else None
    if operation.kind is OperationKind.STOP:
        servers = snapshot.specs.servers_of(name) if name in snapshot.specs.cloned else ()
        if record.owner is None and not any(is_granted(snapshot, name, s) for s in servers):
            return finish(snapshot, keys, stored, True, f"group {name} is stopped")
        return None
    if record.owner is None:
        return finish(snapshot, keys, stored, False, record.cause)
    if why := _why_overtaken(snapshot, operation, name, record):
        return finish(snapshot, keys, stored, False, why)
    if record.releasing:
        return None
    if _is_online(snapshot, record):
        if operation.to in (None, record.owner):
            return finish(snapshot, keys, stored, True, f"group {name} is online on {record.owner}")
        text = f"group {name} is online on {record.owner}, because {operation.to} could not take it"
        return finish(snapshot, keys, stored, False, Advice(text, f"clusterctl why group/{name}"))
    release = snapshot.releases.get(name)
    if release is not None and release.record.epoch == record.epoch:
        cause = release.record.cause
        if operation.to in (None, record.owner):
            return finish(snapshot, keys, stored, False, cause)
        text = (
            f"{operation.to} could not take group {name}, and it failed on {record.owner}: {cause}"
        )
        return finish(snapshot, keys, stored, False, Advice(text, f"clusterctl why group/{name}"))
    return None


def _is_online(snapshot: Snapshot, record: Ownership) -> bool:
    status = snapshot.group_status.get((record.owner or "", record.group))
    return status is not None and status.epoch == record.epoch and status.phase is Phase.ONLINE


def _why_overtaken(
    snapshot: Snapshot, operation: Operation, name: str, record: Ownership
) -> str | None:
    """Explain why a start or move must give way to a later operation; None if it need not."""
    if _is_online(snapshot, record) and not record.releasing:
        return None
    for later in overtakers(snapshot, operation, record):
        if later.kind is OperationKind.STOP:
            return f"group {name} was still waiting when its stop was requested"
        if _refusal(snapshot, later, name, record) is None:
            return f"group {name} was still waiting when its start was forced"
    return None


def _why_replaced(snapshot: Snapshot, move: Operation, ended: Set[str]) -> str | None:
    """Explain why a later move with `preempt` replaces this one; None if none does.

    If both ran, the second would take the group back to the server that it has just left.
    """
    name = move.target.removeprefix("group/")
    stored = snapshot.ownerships.get(name)
    if stored is None or name not in snapshot.specs.groups or stored.record.operation == move.id:
        return None
    for later in preempting_moves(snapshot, move):
        has_begun = later.begun or stored.record.operation == later.id
        if later.id not in ended and (
            has_begun or _refusal(snapshot, later, name, stored.record) is None
        ):
            who = later.who or "an operator"
            return f"replaced by operation {later.id}, a preempting move requested by {who}"
    return None


def _blocked_start(snapshot: Snapshot, stored: Stored[Operation], name: str) -> Advice | None:
    """Explain why a start has failed, because no instance has become healthy or promotable."""
    verdict = snapshot.verdicts.get(name)
    if stored.record.kind is not OperationKind.START or not needed_by(snapshot, name):
        return None
    if verdict is None or verdict.record.phase is not Phase.BLOCKED or runs(snapshot, name):
        return None
    return Advice("; ".join(verdict.record.reasons), f"clusterctl why group/{name}")


def _resource_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation], name: str
) -> Write | None:
    operation = stored.record
    resource = snapshot.specs.resources.get(name)
    if resource is None:
        for group, cloned in snapshot.specs.cloned.items():
            if name in cloned.resources:
                text = (
                    f"resource {name} runs on every server, so it starts and stops with its group"
                )
                advice = Advice(text, f"clusterctl {operation.kind.value} group/{group}")
                return finish(snapshot, keys, stored, False, advice)
        return finish(snapshot, keys, stored, False, f"there is no resource {name}")
    group = resource.spec.group
    if unreadable(snapshot, keys.group(group)) is not None:
        return None
    ownership = snapshot.ownerships.get(group)
    if ownership is None or ownership.record.owner is None:
        return finish(
            snapshot,
            keys,
            stored,
            False,
            f"resource {name} belongs to group {group}, which is not running",
        )
    status = snapshot.group_status.get((ownership.record.owner, group))
    stopped = name in ownership.record.stopped_resources
    if operation.phase is OperationPhase.PENDING or status is None:
        return running(keys, stored)
    wanted = "inactive" if operation.kind is OperationKind.STOP else "active"
    now = next((r.state for r in status.resources if r.name == name), "unknown")
    if stopped == (operation.kind is OperationKind.STOP) and now == wanted:
        where = f"resource {name} is {now} on {ownership.record.owner}"
        if isinstance(resource.spec, RoleSpec) and now == "inactive":
            where = f"resource {name} has no primary now, but its replicas keep running"
        return finish(snapshot, keys, stored, True, where)
    return None


def stopped_resources(snapshot: Snapshot, group: str, record: Ownership) -> tuple[str, ...]:
    """Return the group's resources that are to stay stopped.

    The result includes the effect of open requests to start or stop individual resources.
    """
    stopped = set(record.stopped_resources)
    report = snapshot.group_status.get((record.owner or "", group))
    if stopped and report is not None and report.revision == snapshot.specs.revision:
        # A stop ends with its resource. An owner that still has the spec would start it again.
        stopped &= snapshot.specs.resources_of(group).keys()
    for stored in open_operations(snapshot):
        operation = stored.record
        scope, _, name = operation.target.partition("/")
        resource = snapshot.specs.resources.get(name)
        if scope != "resource" or resource is None or resource.spec.group != group:
            continue
        if recovery_before(snapshot, operation) or refusal_by_pause(snapshot, operation):
            continue
        if operation.kind is OperationKind.STOP:
            stopped.add(name)
        elif operation.kind is OperationKind.START:
            stopped.discard(name)
    return tuple(sorted(stopped))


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
