"""Refuses, begins and ends the operations `adopt` and `release`, and guards a released group."""

from reconciler.decide.actions import Advice, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.recovery_lock import HANDOVERS
from reconciler.decide.operations.steps import finish, running
from reconciler.decide.ownership.adoption import without_resources
from reconciler.decide.ownership.relations import online_on
from reconciler.decide.ownership.surveys import (
    answers_to,
    assess,
    needs_surveys,
    older_agents,
    unanswered,
    unchecked,
    why_not_adoptable,
)
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import CauseCode, Operation, OperationKind, Ownership, Proof
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.servers.released import has_deleted_parts
from reconciler.decide.snapshot import Snapshot, Stored

SURVEY_TIMEOUT_S = 60.0


def concerns(snapshot: Snapshot, operation: Operation, record: Ownership | None) -> bool:
    """Return whether `adoption_step` decides on this operation now."""
    if operation.kind in HANDOVERS:
        return True
    if operation.kind is OperationKind.STOP:
        return record is not None and record.left_on is not None
    return needs_surveys(snapshot, operation) and not assess(snapshot, operation).is_clear


def adoption_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation], record: Ownership | None
) -> Write | None:
    operation = stored.record
    group = operation.target.removeprefix("group/")
    if operation.kind is OperationKind.STOP:
        text = f"group {group} was released, so the cluster does not stop it; adopt it first"
        return finish(snapshot, keys, stored, False, Advice(text, f"clusterctl adopt {group}"))
    if record is not None and record.operation == operation.id:
        result = _result(snapshot, operation, record)
        return finish(snapshot, keys, stored, *result) if result else running(keys, stored)
    if operation.kind is OperationKind.RELEASE:
        refusal = why_no_release(snapshot, group, force=operation.even_unready)
        return finish(snapshot, keys, stored, False, refusal) if refusal else running(keys, stored)
    found = assess(snapshot, operation)
    if (refusal := found.refusal) is None and snapshot.now > stored.seen_at + SURVEY_TIMEOUT_S:
        text = f"group {group} could not be assigned to {found.server}"
        refusal = Advice(text, f"clusterctl why group/{group}")
        refusal = unanswered(group, found.awaited) if found.awaited else refusal
    if refusal is not None:
        return finish(snapshot, keys, stored, False, refusal)
    return None if found.awaited else running(keys, stored)


def why_no_release(snapshot: Snapshot, group: str, *, force: bool) -> Advice | None:
    """Explain why the group cannot be given back running; None if it can."""
    stored, look = snapshot.ownerships.get(group), f"clusterctl why group/{group}"
    record = stored.record if stored else None
    if record is not None and record.left_on:
        return Advice(f"group {group} was already released, on {record.left_on}", look)
    if (obstacle := next(why_not_adoptable(snapshot, group), older_agents(snapshot))) is not None:
        return obstacle
    if not force and (obstacle := next(unchecked(snapshot, group, "release"), None)) is not None:
        return obstacle
    is_steady = record is not None and not record.releasing and not record.adopting
    owner = online_on(snapshot, group) if is_steady else None
    if owner is None or standing(snapshot, owner) is not Standing.ONLINE:
        return Advice(f"group {group} is not online", look)
    connected = (Standing.ONLINE, Standing.SUSPECT)
    if absent := [n for n in snapshot.specs.workers if standing(snapshot, n) not in connected]:
        # It could return with an older agent, or as the only server that a restore can ask.
        text = f"{absent[0]} would not learn of the release; start its agent, or remove that server"
        return Advice(text, "clusterctl agent status")
    for name, other in sorted(snapshot.specs.groups.items()):
        if group in other.spec.stops_with and runs(snapshot, name):
            text = f"group {name} would stop, because it runs only while group {group} is online"
            return Advice(text, f"clusterctl release {name}")
    return None


def forget_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation]
) -> tuple[Write | None, list[Write]]:
    """Drop the deleted resources from a release. Return the operation's write and the record's.

    The operation ends only once the record has changed, because that write can lose a race.
    """
    group, specs = stored.record.target.removeprefix("group/"), snapshot.specs
    owned = snapshot.ownerships.get(group)
    if owned is None or not has_deleted_parts(owned.record, specs.groups, specs.resources):
        if stored.record.begun:
            text = f"the deleted resources of group {group} are forgotten"
            return finish(snapshot, keys, stored, True, text), []
        text = f"group {group} has no resource that was released and then deleted"
        return finish(snapshot, keys, stored, False, text), []
    if owned.record.owner is not None:
        text = f"{owned.record.owner} has not let go of group {group} yet"
        return finish(snapshot, keys, stored, False, Advice(text, "clusterctl agent status")), []
    if not stored.record.begun:
        return running(keys, stored), []
    deleted = (owned.record.proven or {}).keys() - specs.resources.keys()
    return None, [without_resources(snapshot, keys, owned.record, deleted)]


def _result(
    snapshot: Snapshot, operation: Operation, record: Ownership
) -> tuple[bool, str | Advice] | None:
    """Return (ok, message) once an operation that has changed the ownership has ended."""
    group, is_adoption = record.group, operation.kind is OperationKind.ADOPT
    if record.owner is not None and (record.adopting or record.left_on):
        return None
    if is_adoption and record.owner is not None:
        survey = answers_to(snapshot, operation.id, group).get(record.owner)
        found = survey.resources.items() if survey else ()
        warnings = (f"{name}: {one.warning}" for name, one in found if one.warning)
        return True, "; ".join((f"group {group} was adopted on {record.owner}", *warnings))
    compare = f"clusterctl adopt {group} --dry-run"
    if is_adoption:
        return False, Advice(f"{record.cause}; the cluster does not manage it", compare)
    release = snapshot.releases.get(group)
    was_asked = release is not None and release.record.cause_code is CauseCode.OTHER
    if record.left_on and record.proof is Proof.RELEASED and was_asked:
        return True, f"group {group} keeps running on {record.left_on}, outside the cluster"
    text = f"group {group} or its server failed during the release; it is not started elsewhere"
    return False, Advice(text, compare)
