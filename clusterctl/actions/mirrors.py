"""Plans an operation on a mirrored disk with the coordinator's own rules."""

from collections.abc import Iterator
from dataclasses import replace

from clusterctl.actions.action_plan import ActionPlan
from clusterctl.actions.maintenance.records import effective, snapshot_of
from clusterctl.client.connection import Connection
from clusterctl.forecast.tables import LONG_AGO
from clusterctl.views.cluster_state import ClusterState
from reconciler.decide.actions import Advice
from reconciler.decide.mirrors.eligibility import is_unsettled, side_of
from reconciler.decide.mirrors.identity import holding, is_undecided, mirror_status
from reconciler.decide.operations.mirror_requests import mirror_step
from reconciler.decide.records import Operation, OperationKind
from reconciler.decide.snapshot import Snapshot, Stored
from specs.loading.load import TypeCatalogue
from specs.resource import Resource


async def plan_mirror_operation(
    connection: Connection, types: TypeCatalogue, cluster: ClusterState, operation: Operation
) -> ActionPlan:
    """Return the effects of a mirror operation, or the reason why it would be refused."""
    snapshot = await snapshot_of(connection, effective(types, cluster.stored), cluster.records)
    # A forecast leaves both out, but they decide whether the mirror's record can be trusted.
    life = cluster.records.store_life
    stored = Stored(life, 1, LONG_AGO) if life else None
    snapshot = replace(snapshot, awaits_disks=True, store_life=stored)
    step = mirror_step(snapshot, connection.keys, operation)
    if step.result is not None:
        reason = step.result[1]
        if isinstance(reason, Advice):
            return ActionPlan(refusal=reason.text, next=reason.next_command)
        return ActionPlan(refusal=reason)
    notes = [_effect(operation, step.to or "")]
    resource = snapshot.specs.resources[operation.target.removeprefix("resource/")]
    if operation.kind in (OperationKind.MIRROR_DISCARD, OperationKind.MIRROR_PROMOTE):
        notes += _data_at_stake(snapshot, resource)
    return ActionPlan(notes=tuple(notes))


def _data_at_stake(snapshot: Snapshot, resource: Resource) -> Iterator[str]:
    """Describe the data of each copy, so that a confirmed plan expires if that data changes."""
    name = resource.metadata.name
    stored = snapshot.mirrors.get(name)
    if stored is None or is_unsettled(snapshot, name) or is_undecided(snapshot, resource):
        yield "it is not known which copy of the mirror has the current data"
    else:
        holders = " and ".join(stored.record.servers)
        yield f"the current data (generation {stored.record.generation}) is on {holders}"
    for server in snapshot.specs.servers_of(resource.spec.group):
        if side_of(snapshot, resource, server) is not None:
            yield holding(server, mirror_status(snapshot, server, name))


def _effect(operation: Operation, server: str) -> str:
    match operation.kind:
        case OperationKind.MIRROR_RESYNC:
            blocks = "all blocks" if operation.how == "full" else "the blocks that differ"
            return f"{server} copies {blocks} to the secondary"
        case OperationKind.MIRROR_VERIFY:
            return "both copies are compared while the disk stays in use"
        case OperationKind.MIRROR_LIMIT:
            return "the rate limit applies until the disk is started again"
        case OperationKind.MIRROR_ISOLATE:
            return f"the copy on {server} becomes a snapshot; no failover to it until it rejoins"
        case OperationKind.MIRROR_REJOIN:
            return f"the snapshot on {server} is overwritten, and it becomes the secondary again"
        case OperationKind.MIRROR_DISCARD:
            return f"the copy on {server} is overwritten; data that only it has is lost"
    return f"the copy on {server} becomes the valid one; acknowledged data that it lacks is lost"
