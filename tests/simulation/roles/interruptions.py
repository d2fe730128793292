"""A promotion is interrupted. Like Redis, a replica follows only after it has been notified."""

from reconciler.decide.records import OperationKind
from reconciler.decide.records.roles import RoleChange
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
from tests.support.simulator.play import never, until
from tests.support.simulator.scenarios import expect


async def _move_until(cluster: SimCluster, server: str, action: str) -> None:
    database = cluster.world.database
    database.follows = {}
    await begin(cluster)
    database.action_s |= {"promote": 0.5, "notify": 0.5}
    cluster.operate(OperationKind.MOVE, "group/a", "n2")
    await until_action(cluster, server, action)


async def _crash_the_agent_of_the_new_primary(cluster: SimCluster) -> None:
    await _move_until(cluster, "n2", "promote")
    await until(cluster, lambda: "P" in roles(cluster), "n2 is a primary")
    cluster.crash_agent("n2")


def _change(cluster: SimCluster) -> RoleChange:
    return RoleChange.from_bytes(cluster.world.state.get(cluster.keys.change("a")).value)


async def _replicas_follow(cluster: SimCluster, promotions: int = 2) -> None:
    await reach(cluster, "RPR", "n2", within_s=60.0)
    follows = cluster.world.database.follows
    expect(follows == {"n1": "n2", "n3": "n2"}, f"the replicas follow n2: {follows}")
    expect(not failed_on(cluster), f"no failure is counted: {failed_on(cluster)}")
    done = actions(cluster)
    expect(done == ["demote n1", *["promote n2"] * promotions], f"nothing else runs: {done}")
    expect(not _change(cluster).promoting, "the promotion is recorded as complete")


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
    await _crash_the_agent_of_the_new_primary(cluster)
    await _replicas_follow(cluster)


async def record_is_taken_before_the_last_notification(cluster: SimCluster) -> None:
    await _move_until(cluster, "n2", "promote")
    taken = _change(cluster).model_copy(update={"actor": ""})
    cluster.store(cluster.keys.change("a"), taken.to_bytes())
    await _replicas_follow(cluster)


async def repeat_completes_late(cluster: SimCluster) -> None:
    await _crash_the_agent_of_the_new_primary(cluster)
    cluster.world.database.late_s["n2"] = 20.0
    await reach(cluster, "PRR", "n1", within_s=60.0)
    done = actions(cluster)
    expect(done.index("stop n2") < done.index("promote n1"), f"n2 is stopped first: {done}")
    await never(cluster, lambda: roles(cluster) != "PRR", "a late promotion", 30.0)


async def new_primary_can_never_be_recorded(cluster: SimCluster) -> None:
    await _move_until(cluster, "n2", "promote")
    for count in range(1, 5):
        await until(cluster, lambda n=count: actions(cluster).count("promote n2") == n, "a try")
        cluster.world.store_stall_until = cluster.loop.now + 3.0
    await reach(cluster, "PRR", "n1", within_s=60.0)
    expect(failed_on(cluster) == ["n2"], f"it has failed on n2: {failed_on(cluster)}")


async def notifications_are_turned_off_after_a_failed_promotion(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.operate(OperationKind.STOP, "group/a")
    await reach(cluster, "---", None, within_s=90.0)
    left = _change(cluster).model_copy(update={"promoting": "n2"})
    cluster.store(cluster.keys.change("a"), left.to_bytes())
    cluster.world.database.notifies = False
    cluster.operate(OperationKind.START, "group/a", "n2")
    await reach(cluster, "RPR", "n2")


async def replica_cannot_read_the_new_primary(cluster: SimCluster) -> None:
    await _move_until(cluster, "n3", "post-promote")
    cluster.world.store_stall_until = cluster.loop.now + 5.0
    await _replicas_follow(cluster, promotions=1)
    told = actions(cluster, "n3")
    expect(told.count("post-promote") == 2, f"n3 is notified again: {told}")


STORIES = (
    (new_primary_cannot_be_recorded, ROLES),
    (permit_expires_before_the_last_notification, ROLES),
    (agent_dies_before_the_last_notification, ROLES),
    (record_is_taken_before_the_last_notification, ROLES),
    (repeat_completes_late, ROLES),
    (new_primary_can_never_be_recorded, ROLES),
    (notifications_are_turned_off_after_a_failed_promotion, ROLES),
    (replica_cannot_read_the_new_primary, ROLES),
)
