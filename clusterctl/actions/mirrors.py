"""Plans an operation on a mirrored disk with the coordinator's own rules."""

from clusterctl.actions.action_plan import ActionPlan
from clusterctl.actions.maintenance.records import effective, snapshot_of
from clusterctl.client.connection import Connection
from clusterctl.views.cluster_state import ClusterState
from reconciler.decide.actions import Advice
from reconciler.decide.operations.mirror_requests import mirror_step
from reconciler.decide.records import Operation, OperationKind
from specs.loading.load import TypeCatalogue


async def plan_mirror_operation(
    connection: Connection, types: TypeCatalogue, cluster: ClusterState, operation: Operation
) -> ActionPlan:
    """Return what the operation does, or why the coordinator would refuse it."""
    snapshot = await snapshot_of(connection, effective(types, cluster.stored), cluster.records)
    step = mirror_step(snapshot, connection.keys, operation)
    if step.result is not None:
        reason = step.result[1]
        if isinstance(reason, Advice):
            return ActionPlan(refusal=reason.text, next=reason.next_command)
        return ActionPlan(refusal=reason)
    notes = [_effect(operation, step.to or "")]
    record = cluster.records.mirrors.get(operation.target.removeprefix("resource/"))
    if record is not None and record.servers:
        notes.append(f"all acknowledged data is on {' and '.join(record.servers)}")
    return ActionPlan(notes=tuple(notes))


def _effect(operation: Operation, server: str) -> str:
    match operation.kind:
        case OperationKind.MIRROR_RESYNC:
            blocks = "all blocks" if operation.how == "full" else "the blocks that differ"
            return f"{server} copies {blocks} to the secondary"
        case OperationKind.MIRROR_VERIFY:
            return "both sides are compared while the disk stays in use"
        case OperationKind.MIRROR_LIMIT:
            return "the rate limit applies until the disk is started again"
        case OperationKind.MIRROR_ISOLATE:
            return f"{server} is frozen as a snapshot; no failover to it is possible meanwhile"
        case OperationKind.MIRROR_REJOIN:
            return f"{server} receives the changes that it missed, and becomes the secondary again"
        case OperationKind.MIRROR_DISCARD:
            return f"{server} is overwritten with the other side; data that only it has is lost"
    return f"the data on {server} becomes current; acknowledged data that it lacks is lost"
