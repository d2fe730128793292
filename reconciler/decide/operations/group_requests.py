"""Decides whether a start, stop or move of a group is refused, goes on, or has ended."""

from collections.abc import Set
from dataclasses import replace

from reconciler.decide.actions import Advice, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.adoption_requests import adoption_step, concerns
from reconciler.decide.operations.group_order import others_before, wait_step
from reconciler.decide.operations.overtaking import overtakers, preempting_moves
from reconciler.decide.operations.prepared_moves import waits_for_target
from reconciler.decide.operations.resource_requests import resource_step
from reconciler.decide.operations.steps import (
    finish,
    running,
)
from reconciler.decide.ownership.instance_needs import missing_partner
from reconciler.decide.ownership.placement import Placing, candidates
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.relations import Places, left_behind, places_of
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import (
    Candidate,
    Operation,
    OperationKind,
    OperationPhase,
    Ownership,
    Phase,
    Requester,
    Wanted,
)
from reconciler.decide.roles.election import forced_start, why_election_is_unsafe
from reconciler.decide.roles.first_primary import is_first
from reconciler.decide.roles.instances import is_granted, needed_by, why_group_is_stopped
from reconciler.decide.servers.membership import unreadable
from reconciler.decide.snapshot import Snapshot, Stored


def group_step(snapshot: Snapshot, keys: Keys, stored: Stored[Operation]) -> Write | None:
    operation = stored.record
    scope, _, name = operation.target.partition("/")
    if scope == "resource":
        return resource_step(snapshot, keys, stored, name)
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


def why_replaced(snapshot: Snapshot, move: Operation, ended: Set[str]) -> str | None:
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
