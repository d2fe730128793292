"""Makes an operator's start, move or stop wait for other groups, unless `preempt` is set.

Groups wait without an operator, too; see `ownership.waits`. Here the request itself waits, so that
the operator sees why and can cancel it.
"""

from reconciler.decide.actions import Advice, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.steps import finish, waiting_for
from reconciler.decide.ownership.waits import Wait, runs, wait_to_start, wait_to_stop
from reconciler.decide.records import Operation, OperationKind, OperationPhase, Requester
from reconciler.decide.snapshot import Snapshot, Stored


def others_before(snapshot: Snapshot, operation: Operation) -> Wait | None:
    """Return what the request must wait for; None if nothing, if it preempts, or if it has begun.

    Requests from monitors and final actions never wait.
    """
    scope, _, name = operation.target.partition("/")
    waits = operation.phase is OperationPhase.PENDING and not operation.preempt
    by_person = operation.requester is Requester.PERSON
    if not (waits and by_person) or scope != "group" or name not in snapshot.specs.groups:
        return None
    since = operation.waits_since_wall or snapshot.wall
    is_running = runs(snapshot, name)
    if operation.kind is OperationKind.STOP and is_running:
        return wait_to_stop(snapshot, name, since)
    if operation.kind is OperationKind.START and not is_running:
        return wait_to_start(snapshot, name, since)
    if operation.kind is OperationKind.MOVE and is_running:
        return wait_to_start(snapshot, name, since)
    return None


def wait_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation], wait: Wait
) -> Write | None:
    """Return the next state of a waiting request. A stop may fail when its wait times out."""
    text = "; ".join(wait.reasons)
    if wait.refused and stored.record.kind is OperationKind.STOP:
        advice = Advice(text, f"clusterctl stop group/{wait.first}")
        return finish(snapshot, keys, stored, False, advice)
    return waiting_for(keys, stored, text, wait.since_wall)
