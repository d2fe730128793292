"""Restarts a group or a resource in place, as a stop operation followed by a start operation.

The cluster treats the two operations as unrelated. If the caller exits between them, the target
stays stopped. So every error message says in which state the target was left. Only a
resource with instances has a single operation, which the coordinator carries out.
"""

import asyncio

from clusterctl.actions.operations import finished, reason_of, request, require
from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure, UsageError, explained
from clusterctl.client.objects import Ref
from clusterctl.forecast.preview import coordinators_view
from clusterctl.text.notes import note
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.readiness import unready
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.ownership.placement import Placing, candidates
from reconciler.decide.ownership.waits import wait_to_start, wait_to_stop
from reconciler.decide.records import Operation, OperationKind, OperationPhase, Wanted
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.start_order import wanted
from reconciler.ports.store import StoreError
from specs.catalogue import TypeCatalogue
from specs.instances import ONCE
from specs.spec_set import KINDS


async def restart(
    connection: Connection,
    ref: Ref,
    types: TypeCatalogue,
    *,
    why: str,
    preempt: bool,
    timeout_s: float,
) -> Operation:
    """Stop the target, start it again, and return the finished start. Raises `Failure`.

    `timeout_s` applies to each of the two steps.
    """
    if ref.kind not in ("Group", "Resource"):
        raise UsageError(f"restart takes group/NAME or resource/NAME, not {ref.short}")
    await require(connection, ref)
    cluster = await read_cluster_state(connection, KINDS, types)
    if ref.kind == "Resource" and cluster.specs is not None:
        spec = cluster.specs.resources[ref.name].spec
        if spec.runs != ONCE:
            servers = cluster.specs.eligible_servers(spec.group)
            note(f"restarting the instances of group/{spec.group}, one server at a time")
            return await _in_turns(connection, ref, why, timeout_s, len(servers))
    owner = _restartable_on(cluster, ref, preempt)
    instances = cluster.group(ref.name).instances if ref.kind == "Group" else ()
    others = (one.server for one in instances if one.expected and one.server != owner)
    start = f"clusterctl start {ref.short}"

    async def step(kind: OperationKind, state: str, to: str | None = None) -> Operation:
        try:
            number = await request(
                connection, kind, ref.short, why=why or "restart", preempt=preempt, to=to
            )
            return await finished(connection, number, timeout_s)
        except (Failure, StoreError, asyncio.CancelledError) as error:
            cause = explained(error) or Failure("interrupted", ExitCode.INTERRUPTED)
            text = f"{cause.message}\nthe restart is incomplete: {ref.short} {state}"
            raise Failure(text, cause.code, start) from None

    note(f"stopping {ref.short} on {', '.join((owner, *others))}")
    stopping = "may be stopping or stopped, and will not be started again automatically"
    stopped = await step(OperationKind.STOP, stopping)
    if stopped.phase is not OperationPhase.DONE:
        raise _failure(stopped, stopping if stopped.begun else "was not stopped")
    note(f"starting {ref.short}")
    starting = "was stopped, and its start is not confirmed"
    started = await step(OperationKind.START, starting, owner if ref.kind == "Group" else None)
    if started.phase is not OperationPhase.DONE and not started.begun and started.to:
        # The server has become unavailable meanwhile. Another one is better than an outage.
        note(started.result)
        started = await step(OperationKind.START, starting)
    if started.phase is not OperationPhase.DONE:
        raise _failure(started, f"was stopped, and did not start again on {owner}")
    return started


async def _in_turns(
    connection: Connection, ref: Ref, why: str, timeout_s: float, count: int
) -> Operation:
    """Have the coordinator restart `count` instances, which goes on if the caller exits."""
    number = await request(connection, OperationKind.RESTART, ref.short, why=why, for_s=timeout_s)
    ended = await finished(connection, number, timeout_s * (count + 1))
    if ended.phase is OperationPhase.DONE:
        return ended
    text, next_command = reason_of(ended)
    word, code = ("failed", ExitCode.FAILED) if ended.begun else ("refused", ExitCode.REFUSED)
    raise Failure(f"{word}: {text}", code, next_command)


def _restartable_on(cluster: ClusterState, ref: Ref, preempt: bool) -> str:
    """Return the server that runs the target.

    Raises `Failure` (5) if the target is not running, or if that server could not start it again.
    """
    records, group = cluster.records, ref.name
    if ref.kind == "Resource" and cluster.specs is not None:
        group = cluster.specs.resources[ref.name].spec.group
    owned = records.groups.get(group)
    if owned is None or owned.owner is None or owned.wanted is Wanted.OFFLINE:
        text = f"refused: group/{group} is not running"
        raise Failure(text, ExitCode.REFUSED, f"clusterctl start group/{group}")
    specs = specs_of(cluster.specs, 0) if cluster.specs is not None else None
    if ref.kind == "Resource" and specs is not None:
        for stopped in sorted(owned.stopped_resources, key=lambda name: name != ref.name):
            if ref.name not in wanted(specs.resources_of(group), [stopped]):
                text = f"refused: {ref.short} is not running"
                raise Failure(text, ExitCode.REFUSED, f"clusterctl start resource/{stopped}")
    obstacles = [text for one in unready(group, records) if one.runs_there for text in one.texts]
    snapshot = coordinators_view(records, specs, cluster.wall) if specs is not None else None
    if snapshot is None:
        obstacles.append("no agent is connected")
    elif owned.releasing:
        obstacles.append("the group is being stopped on that server")
    elif ref.kind == "Group" and group in snapshot.specs.groups:
        found = candidates(snapshot, group, Placing(previous=owned.owner, by_operator=True))
        obstacles += [one.reason for one in found if one.server == owned.owner and not one.eligible]
        if not (obstacles or preempt):
            _refuse_waiting(snapshot, group)
    if obstacles:
        text = f"refused: {owned.owner} could not start {ref.short} again ({'; '.join(obstacles)})"
        raise Failure(text, ExitCode.REFUSED, f"clusterctl describe group/{group}")
    return owned.owner


def _refuse_waiting(snapshot: Snapshot, group: str) -> None:
    """Raise `Failure` (5) if a step would wait for another group.

    That wait can outlast the command, and the group would then be left stopped.
    """
    for wait, state in (
        (wait_to_stop(snapshot, group, snapshot.wall), "to stop"),
        (wait_to_start(snapshot, group, snapshot.wall), "to be online"),
    ):
        if wait is not None:
            text = f"refused: restarting group/{group} would wait for group/{wait.first} {state}"
            raise Failure(text, ExitCode.REFUSED, f"clusterctl restart group/{group} --preempt")


def _failure(operation: Operation, state: str) -> Failure:
    text, next_command = reason_of(operation)
    refused = operation.kind is OperationKind.STOP and not operation.begun
    word, code = ("refused", ExitCode.REFUSED) if refused else ("failed", ExitCode.FAILED)
    text = f"{word}: {text.removeprefix('failed: ')}\n{operation.target} {state}"
    return Failure(text, code, next_command)
