"""Makes an operator's start, move or stop wait for other groups, unless `preempt` is set.

The request stays pending, so that the operator can see the reason and cancel it. `ownership.waits`
handles the same waits for automatic starts and stops.
"""

from reconciler.decide.actions import Advice, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.steps import finish, waiting_for
from reconciler.decide.ownership.waits import Wait, runs, wait_to_start, wait_to_stop
from reconciler.decide.records import Operation, OperationKind, OperationPhase, Requester
from reconciler.decide.snapshot import Snapshot, Stored


def others_before(snapshot: Snapshot, operation: Operation) -> Wait | None:
    """Return the operation's wait for other groups, or None if it need not wait.

    An operation does not wait if it has `preempt` set, has already begun, or was requested by a
    monitor or a final action.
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
    """Return the write that records what the operation waits for; None if that is unchanged.

    If a stop has waited too long and may not proceed, the write marks it as failed.
    """
    text = "; ".join(wait.reasons)
    if wait.refused and stored.record.kind is OperationKind.STOP:
        advice = Advice(text, f"clusterctl stop group/{wait.first}")
        return finish(snapshot, keys, stored, False, advice)
    return waiting_for(keys, stored, text, wait.since_wall)
