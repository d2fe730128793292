"""A promotion is interrupted. Like Redis, a replica follows only after it has been notified."""

import asyncio

from reconciler.decide.records import OperationKind, OperationPhase
from reconciler.decide.records.roles import RoleChange
from tests.simulation.roles.elections import confirm_fence
from tests.simulation.roles.steps import (
    ROLES,
    actions,
    begin,
    change_group,
    failed_on,
    has_failed,
    reach,
    roles,
    set_score,
    stop_overtakes,
    succeed,
    until_action,
    until_told,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import never, until
from tests.support.simulator.restoring import FIRST, back_up, restore, say_restored
from tests.support.simulator.scenarios import all_up, expect, operation
from tests.support.simulator.variants import PLAIN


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


async def _restore_during_a_promotion(cluster: SimCluster) -> None:
    """The backup also contains the unfinished promotion."""
    cluster.world.state.store_id = FIRST
    await _move_until(cluster, "n2", "promote")
    await until(cluster, lambda: "P" in roles(cluster), "n2 is a primary")
    expect(_change(cluster).promoting == "n2", "the promotion is unfinished")
    restore(cluster, back_up(cluster), 50)
    await asyncio.sleep(10.0)
    say_restored(cluster)
    await until_told(cluster, "which server was the last primary", within_s=330.0)
    await reach(cluster, "RRR", None)
    await asyncio.sleep(20.0)
    cluster.world.database.actions.clear()


async def _replicas_follow_the_chosen(cluster: SimCluster, chosen: str) -> None:
    wanted = "".join("P" if name == chosen else "R" for name in cluster.names)
    await reach(cluster, wanted, chosen, within_s=60.0)
    follows = cluster.world.database.follows
    replicas = [name for name in cluster.names if name != chosen]
    expect(all(follows.get(name) == chosen for name in replicas), f"all follow it: {follows}")
    expect(not _change(cluster).promoting, "the promotion is recorded as complete")


async def same_server_is_chosen_after_a_restore(cluster: SimCluster) -> None:
    await _restore_during_a_promotion(cluster)
    cluster.operate(OperationKind.START, "group/a", "n2", accepts_data_loss=True)
    await _replicas_follow_the_chosen(cluster, "n2")


async def another_server_is_chosen_after_a_restore(cluster: SimCluster) -> None:
    await _restore_during_a_promotion(cluster)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await _replicas_follow_the_chosen(cluster, "n3")


async def agent_dies_during_a_forced_promotion(cluster: SimCluster) -> None:
    await _restore_during_a_promotion(cluster)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await until(cluster, lambda: "P" in roles(cluster), "n3 is a primary")
    cluster.crash_agent("n3")
    await _replicas_follow_the_chosen(cluster, "n3")


async def _begin_a_forced_start(cluster: SimCluster) -> str:
    await _restore_during_a_promotion(cluster)
    start = cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await until_action(cluster, "n3", "pre-promote")
    return start


async def agent_dies_before_a_forced_promotion(cluster: SimCluster) -> None:
    """The next agent cannot know that the admin's consent is unused."""
    start = await _begin_a_forced_start(cluster)
    cluster.crash_agent("n3")
    await until_told(cluster, "stop the group and repeat the interrupted forced start")
    await never(cluster, lambda: roles(cluster) != "RRR", "a change of roles", 70.0)
    retry = cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await stop_overtakes(cluster, start)
    has_failed(cluster, retry, "when its stop was requested")
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await _replicas_follow_the_chosen(cluster, "n3")


async def chosen_server_dies_before_its_promotion(cluster: SimCluster) -> None:
    start = await _begin_a_forced_start(cluster)
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.set_power("n3", False)
    await confirm_fence(cluster, "n3")
    await until_told(cluster, "no server can run the group now", within_s=90.0)
    cluster.operate(OperationKind.START, "group/a", "n2", accepts_data_loss=True)
    await reach(cluster, "RP-", "n2", within_s=60.0)
    has_failed(cluster, start, "when its start was forced")


async def no_replica_is_eligible_during_a_move(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.database.action_s["demote"] = 2.0
    move = cluster.operate(OperationKind.MOVE, "group/a", "n2")
    await until_action(cluster, "n1", "demote")
    for server in cluster.names:
        set_score(cluster, server, "-1")
    await until_told(cluster, "no server can run the group now", within_s=90.0)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await asyncio.sleep(5.0)
    expect(operation(cluster, move).is_open, "a start that would be refused does not end the move")
    await stop_overtakes(cluster, move)


async def stop_waits_for_a_healthy_forced_start(cluster: SimCluster) -> None:
    start = await _begin_a_forced_start(cluster)
    await succeed(cluster, OperationKind.STOP)
    ended = operation(cluster, start)
    expect(ended.phase is OperationPhase.DONE, f"the start succeeds first: {ended.result}")


async def stop_ends_the_move_of_a_plain_group(cluster: SimCluster) -> None:
    await all_up(cluster)
    change_group(cluster, "a", stopAfter=[{"group": "b", "timeout": "10s", "then": "stop"}])
    await asyncio.sleep(3.0)
    move = cluster.operate(OperationKind.MOVE, "group/a", "n3")
    await until(cluster, lambda: cluster.owner("a") == "n3", "n3 gets the group")
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.set_power("n3", False)
    await until_told(cluster, "is not proven stopped", within_s=60.0)
    stop = cluster.operate(OperationKind.STOP, "group/a")
    await asyncio.sleep(30.0)
    has_failed(cluster, move, "when its stop was requested")
    expect(operation(cluster, stop).is_open, "the stop waits for a proof")
    await confirm_fence(cluster, "n3")
    await until(cluster, lambda: operation(cluster, stop).phase is OperationPhase.DONE, "the stop")


async def stop_waits_for_a_healthy_move(cluster: SimCluster) -> None:
    await begin(cluster)
    move = cluster.operate(OperationKind.MOVE, "group/a", "n2")
    await succeed(cluster, OperationKind.STOP)
    ended = operation(cluster, move)
    expect(ended.phase is OperationPhase.DONE, f"the move succeeds first: {ended.result}")


async def store_stalls_during_a_forced_promotion(cluster: SimCluster) -> None:
    await _restore_during_a_promotion(cluster)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await until_action(cluster, "n3", "promote")
    cluster.world.store_stall_until = cluster.loop.now + 3.0
    await _replicas_follow_the_chosen(cluster, "n3")


STORIES = (
    (new_primary_cannot_be_recorded, ROLES),
    (permit_expires_before_the_last_notification, ROLES),
    (agent_dies_before_the_last_notification, ROLES),
    (record_is_taken_before_the_last_notification, ROLES),
    (repeat_completes_late, ROLES),
    (new_primary_can_never_be_recorded, ROLES),
    (notifications_are_turned_off_after_a_failed_promotion, ROLES),
    (replica_cannot_read_the_new_primary, ROLES),
    (same_server_is_chosen_after_a_restore, ROLES),
    (another_server_is_chosen_after_a_restore, ROLES),
    (agent_dies_during_a_forced_promotion, ROLES),
    (agent_dies_before_a_forced_promotion, ROLES),
    (chosen_server_dies_before_its_promotion, ROLES),
    (no_replica_is_eligible_during_a_move, ROLES),
    (stop_waits_for_a_healthy_forced_start, ROLES),
    (stop_ends_the_move_of_a_plain_group, PLAIN),
    (stop_waits_for_a_healthy_move, ROLES),
    (store_stalls_during_a_forced_promotion, ROLES),
)
