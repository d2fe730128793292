"""A promotion is interrupted. Like Redis, a replica follows only after it has been notified."""

from reconciler.decide.records import OperationKind
from tests.simulation.roles.steps import (
    ROLES,
    actions,
    begin,
    failed_on,
    reach,
    roles,
    until_action,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import expect


async def _move_until(cluster: SimCluster, server: str, action: str) -> None:
    database = cluster.world.database
    database.follows = {}
    await begin(cluster)
    database.action_s |= {"promote": 0.5, "notify": 0.5}
    cluster.operate(OperationKind.MOVE, "group/a", "n2")
    await until_action(cluster, server, action)


async def _replicas_follow(cluster: SimCluster) -> None:
    await reach(cluster, "RPR", "n2", within_s=60.0)
    follows = cluster.world.database.follows
    expect(follows == {"n1": "n2", "n3": "n2"}, f"the replicas follow n2: {follows}")
    expect(not failed_on(cluster), f"no failure is counted: {failed_on(cluster)}")


async def new_primary_cannot_be_recorded(cluster: SimCluster) -> None:
    """The store is back before the permit expires."""
    await _move_until(cluster, "n2", "promote")
    cluster.world.store_stall_until = cluster.loop.now + 3.0
    await _replicas_follow(cluster)


async def permit_expires_before_the_last_notification(cluster: SimCluster) -> None:
    await _move_until(cluster, "n2", "promote")
    await until(cluster, lambda: "P" in roles(cluster), "n2 is a primary")
    cluster.world.store_stall_until = cluster.loop.now + 15.0
    await _replicas_follow(cluster)


async def agent_dies_before_the_last_notification(cluster: SimCluster) -> None:
    await _move_until(cluster, "n2", "promote")
    await until(cluster, lambda: "P" in roles(cluster), "n2 is a primary")
    cluster.crash_agent("n2")
    await _replicas_follow(cluster)


async def replica_cannot_read_the_new_primary(cluster: SimCluster) -> None:
    await _move_until(cluster, "n3", "post-promote")
    cluster.world.store_stall_until = cluster.loop.now + 1.6
    await _replicas_follow(cluster)
    told = actions(cluster, "n3")
    expect(told.count("post-promote") == 2, f"n3 is notified again: {told}")


STORIES = (
    (new_primary_cannot_be_recorded, ROLES),
    (permit_expires_before_the_last_notification, ROLES),
    (agent_dies_before_the_last_notification, ROLES),
    (replica_cannot_read_the_new_primary, ROLES),
)
