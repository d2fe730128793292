"""Stories in which the best-scored replica must not become the next primary."""

import asyncio
from dataclasses import replace

from reconciler.decide.records import OperationKind
from reconciler.decide.records.roles import RoleChange, Stage
from tests.simulation.roles.steps import (
    ROLES,
    actions,
    begin,
    change_group,
    failed_on,
    kill,
    lines_since,
    place,
    promote_by_hand,
    reach,
    roles,
    set_score,
    stays,
    succeed,
    until_action,
    until_told,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import ask, blocked, expect

ELECTING = replace(ROLES, elects=True)
EXCLUSIVE = replace(ROLES, exclusive=True)


async def confirm_fence(cluster: SimCluster, server: str) -> None:
    await asyncio.sleep(15.0)  # until its session has ended
    await ask(cluster, OperationKind.CONFIRM_FENCE, f"server/{server}", boot_id=f"{server}-boot-1")


async def _promoted_by_hand_just_before_a_crash(cluster: SimCluster, server: str) -> None:
    cluster.world.database.monitor_s = 600.0
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.database.deposes[server] = "n3" if server == "n2" else "n2"
    promote_by_hand(cluster, server)
    cluster.set_power("n1", False)


async def successor_was_promoted_by_hand(cluster: SimCluster) -> None:
    """No monitor has run since, and it lacks the primary's last writes."""
    await _promoted_by_hand_just_before_a_crash(cluster, "n2")
    await reach(cluster, "RRP", "n3")


async def other_replica_was_promoted_by_hand(cluster: SimCluster) -> None:
    await _promoted_by_hand_just_before_a_crash(cluster, "n3")
    await reach(cluster, "RPR", "n2")


async def successor_was_promoted_while_its_agent_restarted(cluster: SimCluster) -> None:
    """The new agent has never seen the old primary, which has taken writes since."""
    cluster.world.database.monitor_s = 600.0
    await begin(cluster)
    await asyncio.sleep(3.0)
    promote_by_hand(cluster, "n2")
    cluster.set_power("n1", False)
    await until(cluster, lambda: cluster.owner("a") == "n2", "the grant")
    cluster.crash_agent("n2")
    await reach(cluster, "RRP", "n3", within_s=90.0)


async def replica_was_promoted_while_its_agent_restarted(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.crash_agent("n2")
    promote_by_hand(cluster, "n2")
    cluster.set_power("n1", False)
    await reach(cluster, "RRP", "n3", within_s=90.0)


async def destination_was_promoted_by_hand(cluster: SimCluster) -> None:
    cluster.world.database.monitor_s = 600.0
    await begin(cluster)
    await asyncio.sleep(3.0)
    promote_by_hand(cluster, "n2")
    cluster.operate(OperationKind.MOVE, "group/a", "n2")
    await until(cluster, lambda: "demote n2" in actions(cluster), "n2 is demoted")
    await until(cluster, lambda: roles(cluster) in ("PRR", "RRP"), "another server is promoted")


async def _lose_the_primary_while_n3_restarts(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(3.0)
    kill(cluster, "n3")
    await asyncio.sleep(5.0)
    await confirm_fence(cluster, "n1")


async def replica_has_restarted_since_the_loss(cluster: SimCluster) -> None:
    """It understates what it has, so the agent's election could choose one with less."""
    await _lose_the_primary_while_n3_restarts(cluster)
    await until_told(cluster, "the replica on n3 has restarted")
    await stays(cluster, lambda: roles(cluster), "every role", 20.0)
    expect(blocked(cluster), "the group is blocked")
    refused = await ask(cluster, OperationKind.START, "group/a", "n3")
    expect("--accept-data-loss" in refused.result, f"told how: {refused.result}")
    cluster.world.database.positions["n2"] = 1  # as the agent sees it
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await reach(cluster, "-RP", "n3")
    expect("promote n2" not in actions(cluster), "the agent does not overrule the admin")


async def _restart_is_not_seen_by_a_monitor(cluster: SimCluster, *, with_agent: bool) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(3.0)
    if with_agent:
        cluster.crash_agent("n3")
    cluster.world.database.quick_restarts["n3"] = 1
    await confirm_fence(cluster, "n1")
    await until_told(cluster, "the replica on n3 has restarted")
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", 20.0)


async def replica_restarts_between_two_monitor_actions(cluster: SimCluster) -> None:
    await _restart_is_not_seen_by_a_monitor(cluster, with_agent=False)


async def replica_restarts_while_its_agent_is_down(cluster: SimCluster) -> None:
    await _restart_is_not_seen_by_a_monitor(cluster, with_agent=True)


async def _restart_just_before_the_election(cluster: SimCluster, server: str) -> None:
    """The grant is given, and no monitor action runs until the promotion."""
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(15.0)
    cluster.operate(OperationKind.CONFIRM_FENCE, "server/n1", boot_id="n1-boot-1")
    await until(cluster, lambda: cluster.owner("a") == "n2", "the grant", every_s=0.001)
    cluster.world.database.quick_restarts[server] = 1
    await until_told(cluster, f"the replica on {server} has restarted")
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", 20.0)
    expect("promote n2" not in actions(cluster), f"n2 is not promoted: {actions(cluster)}")


async def other_replica_restarts_just_before_the_election(cluster: SimCluster) -> None:
    await _restart_just_before_the_election(cluster, "n3")


async def candidate_restarts_just_before_the_election(cluster: SimCluster) -> None:
    await _restart_just_before_the_election(cluster, "n2")


async def _until_the_position_is_read(cluster: SimCluster, server: str) -> None:
    """Return during that server's `pre-promote`. It ends last, so no status report follows it."""
    await begin(cluster)
    await asyncio.sleep(3.0)
    database = cluster.world.database
    database.slow_notify_s[server] = 1.0
    database.actions.clear()
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await confirm_fence(cluster, "n1")

    def is_notified() -> bool:
        notices = [n for s, action, n in database.actions if (s, action) == (server, "notify")]
        return any(n and (n.stage, n.operation) == (Stage.PRE, "promote") for n in notices)

    await until(cluster, is_notified, f"pre-promote on {server}", every_s=0.01)


async def _nobody_is_promoted(cluster: SimCluster) -> None:
    await asyncio.sleep(20.0)
    tries = [one for one in actions(cluster) if one.startswith("promote")]
    expect(not tries, f"nobody is promoted: {tries}")
    expect(blocked(cluster), "the group is blocked")


async def candidate_restarts_during_the_election(cluster: SimCluster) -> None:
    await _until_the_position_is_read(cluster, "n2")
    cluster.world.database.quick_restarts["n2"] = 1
    await _nobody_is_promoted(cluster)
    await until_told(cluster, "the replica on n2 has restarted")


async def start_is_unreadable_during_the_election(cluster: SimCluster) -> None:
    """The block ends by itself when the file shows that the replica has kept running."""
    await _until_the_position_is_read(cluster, "n3")
    cluster.world.database.unreadable_starts.add("n3")
    await _nobody_is_promoted(cluster)
    expect(len(lines_since(cluster, 0, "n3 replica_position_unknown")) == 1, "one warning")
    cluster.world.database.unreadable_starts.clear()
    await until(cluster, lambda: "P" in roles(cluster), "a primary")


async def _agent_restarts_while_the_start_is_unreadable(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.database.unreadable_starts.add("n3")
    await until(cluster, lambda: lines_since(cluster, 0, "n3 replica_position_unknown"), "an event")
    cluster.world.database.actions.clear()
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(3.0)
    cluster.crash_agent("n3")
    await confirm_fence(cluster, "n1")
    await _nobody_is_promoted(cluster)


async def unreadable_start_turns_out_to_be_the_same(cluster: SimCluster) -> None:
    await _agent_restarts_while_the_start_is_unreadable(cluster)
    cluster.world.database.unreadable_starts.clear()
    await reach(cluster, "-PR", "n2")


async def unreadable_start_turns_out_to_be_new(cluster: SimCluster) -> None:
    await _agent_restarts_while_the_start_is_unreadable(cluster)
    cluster.world.database.quick_restarts["n3"] = 1
    cluster.world.database.unreadable_starts.clear()
    await _nobody_is_promoted(cluster)


async def replica_restarts_while_a_crashed_primary_is_still_reported(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.database.slow_monitor_s["n1"] = 8.0
    await asyncio.sleep(2.2)
    kill(cluster, "n1")
    cluster.world.database.quick_restarts["n3"] = 1
    await asyncio.sleep(2.5)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await confirm_fence(cluster, "n1")
    await until_told(cluster, "the replica on n3 has restarted")
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", 20.0)


async def failing_query_of_a_position_is_reported_once(cluster: SimCluster) -> None:
    cluster.world.database.refuses_queries.add("n3")
    await begin(cluster)
    await asyncio.sleep(60.0)
    told = lines_since(cluster, 0, "n3 replica_position_unknown")
    expect(len(told) == 1, f"one warning: {told}")
    cluster.world.database.refuses_queries.clear()
    await asyncio.sleep(6.0)
    cluster.set_power("n1", False)
    await reach(cluster, "RPR", "n2")


async def quick_restart_beside_the_primary_blocks_nothing(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.database.quick_restarts["n3"] = 1
    await asyncio.sleep(5.0)
    cluster.set_power("n1", False)
    await reach(cluster, "RPR", "n2")


async def drain_does_not_lift_the_block(cluster: SimCluster) -> None:
    await _lose_the_primary_while_n3_restarts(cluster)
    await ask(cluster, OperationKind.DRAIN, "server/n3")
    await stays(cluster, lambda: roles(cluster)[1], "the role of n2", 20.0)
    expect(blocked(cluster), "the group is blocked")


async def successor_dies_before_its_promotion(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.database.action_s["promote"] = 3.0
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await confirm_fence(cluster, "n1")
    await until_action(cluster, "n2", "promote")
    cluster.world.cannot_start.add("pg@n2")
    kill(cluster, "n2")
    await until_told(cluster, "may be only on n2")
    await stays(cluster, lambda: roles(cluster)[2], "the role of n3", 20.0)


async def agent_of_a_replica_restarts_during_the_failover(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(3.0)
    cluster.crash_agent("n3")
    await confirm_fence(cluster, "n1")
    await reach(cluster, "-PR", "n2")


async def replica_is_down_at_the_loss(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.cannot_start.add("pg@n3")
    kill(cluster, "n3")
    await asyncio.sleep(10.0)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await confirm_fence(cluster, "n1")
    await until_told(cluster, "may be only on n3")
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await stays(cluster, lambda: roles(cluster)[1], "the role of n2", 20.0)


async def replicas_that_kept_running_elect(cluster: SimCluster) -> None:
    """The refusal of n2 restarts its instance, which must not block the winner."""
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.database.positions["n3"] = 1
    cluster.set_power("n1", False)
    await reach(cluster, "RRP", "n3")


async def dead_replica_loses_its_score(cluster: SimCluster) -> None:
    await begin(cluster)
    key = cluster.keys.attributes("n3")
    cluster.store(key, b'{"kept": {"master-pg": "990"}}')
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.set_power("n3", False)
    is_removed = lambda: b"master-pg" not in cluster.world.state.get(key).value  # noqa: E731
    await until(cluster, is_removed, "the primary removes the score")


async def replica_dies_between_the_grant_and_the_promotion(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(15.0)
    cluster.operate(OperationKind.CONFIRM_FENCE, "server/n1", boot_id="n1-boot-1")
    await until(cluster, lambda: cluster.owner("a") == "n2", "the grant")
    cluster.hang_agent("n3")
    await asyncio.sleep(40.0)
    expect("promote n2" not in actions(cluster), f"n2 is not promoted: {actions(cluster)}")
    cluster.unhang_agent("n3")


async def agent_dies_in_a_promotion(cluster: SimCluster) -> None:
    """The record must still come to name the new primary, or its loss would go unnoticed."""
    await begin(cluster)
    await asyncio.sleep(3.0)
    cluster.world.database.action_s["promote"] = 0.5
    cluster.set_power("n1", False)
    await until_action(cluster, "n2", "promote")
    cluster.crash_agent("n2")
    await reach(cluster, "RPR", "n2")
    await asyncio.sleep(15.0)
    stored = cluster.world.state.get(cluster.keys.change("a"))
    expect(RoleChange.from_bytes(stored.value).primary == "n2", "the record names n2")
    await succeed(cluster, OperationKind.MOVE, to="n3")


async def removal_does_not_lift_the_block(cluster: SimCluster) -> None:
    await _lose_the_primary_while_n3_restarts(cluster)
    change_group(cluster, "a", servers=["n1", "n2"])
    await stays(cluster, lambda: roles(cluster)[1], "the role of n2", 20.0)


async def blocked_group_is_stopped_and_started(cluster: SimCluster) -> None:
    await _lose_the_primary_while_n3_restarts(cluster)
    await succeed(cluster, OperationKind.STOP)
    await reach(cluster, "---", None)
    cluster.operate(OperationKind.START, "group/a")
    await reach(cluster, "-RR", None)
    await stays(cluster, lambda: roles(cluster), "every role", 20.0)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await reach(cluster, "-RP", "n3")


async def _last_primary_returns_and_is_refused(cluster: SimCluster) -> None:
    """It restarts as a replica, so it understates what it has. So does n3, but not n2."""
    await _lose_the_primary_while_n3_restarts(cluster)
    cluster.world.database.positions["n2"] = 1
    cluster.world.hosts["n1"].bmc = "ok"
    cluster.set_power("n1", True)
    await until_told(cluster, "n1 was the last primary", within_s=90.0)
    await stays(cluster, lambda: (roles(cluster), blocked(cluster)), "the block", 120.0)
    tries = [one for one in actions(cluster) if one.startswith("promote")]
    expect(tries == ["promote n1"], f"only n1 is tried, and only once: {tries}")


async def refused_last_primary_wins_after_a_restart_of_all(cluster: SimCluster) -> None:
    await _last_primary_returns_and_is_refused(cluster)
    await succeed(cluster, OperationKind.STOP)
    expect(roles(cluster) == "---", f"the stop has waited for the instances: {roles(cluster)}")
    cluster.world.database.positions.clear()  # now n2 understates too
    await succeed(cluster, OperationKind.START)
    await reach(cluster, "PRR", "n1")


async def admin_chooses_the_refused_last_primary(cluster: SimCluster) -> None:
    await _last_primary_returns_and_is_refused(cluster)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PRR", "n1")
    await asyncio.sleep(5.0)
    await succeed(cluster, OperationKind.MOVE, to="n2")


async def _refusals_back_off(cluster: SimCluster) -> None:
    """The others name n2 in turn, which is reserved for b. Each refusal restarts a replica."""
    await begin(cluster)
    change_group(cluster, "a", failover={"maxFailures": 1}, finalAction="stop-group")
    await asyncio.sleep(3.0)
    cluster.world.database.positions["n2"] = 1
    cluster.set_power("n1", False)
    await until_told(cluster, "n2 has more data; the next attempt is at")
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", 80.0)
    tries = [one for one in actions(cluster) if one.startswith("promote")]
    expect(len(tries) <= 8, f"the backoff doubles: {tries}")
    expect(roles(cluster) == "RRR", f"no final action has stopped the group: {roles(cluster)}")


async def replica_with_most_data_may_not_run_the_group(cluster: SimCluster) -> None:
    await _refusals_back_off(cluster)
    await succeed(cluster, OperationKind.STOP, "group/b")
    await reach(cluster, "RPR", "n2", within_s=5.0)
    cluster.world.database.positions = {"n3": 1}
    cluster.world.database.scores |= {"n1": "990", "n3": "5"}
    await asyncio.sleep(15.0)
    cluster.world.database.actions.clear()
    cluster.set_power("n2", False)
    await until(cluster, lambda: place(cluster) == "n3", "a new election", within_s=10.0)
    expect(actions(cluster)[0] == "promote n1", f"the score decides: {actions(cluster)}")


async def scores_change_during_the_backoff_of_refusals(cluster: SimCluster) -> None:
    """The last refusal stays a lost election, and `clear` ends the wait."""
    await _refusals_back_off(cluster)
    cluster.world.database.positions.clear()
    set_score(cluster, "n2", "0")
    await stays(cluster, lambda: roles(cluster), "every role", 5.0)
    expect(not failed_on(cluster), f"no refusal is a failure: {failed_on(cluster)}")
    await succeed(cluster, OperationKind.CLEAR)
    await until(cluster, lambda: place(cluster) is not None, "a promotion", within_s=5.0)


async def refusal_stops_a_group_with_manual_failover(cluster: SimCluster) -> None:
    await begin(cluster)
    change_group(cluster, "a", failover={"mode": "manual"})
    await asyncio.sleep(3.0)
    cluster.world.database.positions["n3"] = 1
    await ask(cluster, OperationKind.MOVE, "group/a", "n2")
    await reach(cluster, "---", None)
    expect("promote n2" in actions(cluster), f"n2 has refused: {actions(cluster)}")
    expect(not failed_on(cluster), f"the refusal is no failure: {failed_on(cluster)}")


async def replica_with_most_data_fails_and_recovers(cluster: SimCluster) -> None:
    """Its failures do not leave the group to the others, which can only refuse."""
    await begin(cluster)
    change_group(cluster, "a", failover={})
    await asyncio.sleep(3.0)
    cluster.world.database.positions["n2"] = 1
    cluster.world.cannot_start.add("a-1")
    cluster.set_power("n1", False)
    await asyncio.sleep(60.0)
    tries = failed_on(cluster).count("n2")
    expect(3 <= tries <= 8, f"n2 is retried with a backoff, not {tries} times")
    cluster.world.cannot_start.clear()
    await reach(cluster, "RPR", "n2", within_s=150.0)


async def refusal_leads_to_a_question(cluster: SimCluster) -> None:
    """Staying on n2 would need no answer, but n2 can only refuse again."""
    await begin(cluster)
    change_group(cluster, "a", failover={"mode": "ask", "askFor": "10s"})
    await asyncio.sleep(3.0)
    cluster.world.database.positions["n3"] = 1
    await ask(cluster, OperationKind.MOVE, "group/a", "n2")
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", 8.0)
    await reach(cluster, "RRP", "n3", within_s=15.0)
    expect(actions(cluster).count("promote n2") == 1, f"n2 is tried once: {actions(cluster)}")


STORIES = (
    (refusal_leads_to_a_question, ROLES),
    (replica_with_most_data_fails_and_recovers, ROLES),
    (replica_with_most_data_may_not_run_the_group, EXCLUSIVE),
    (scores_change_during_the_backoff_of_refusals, EXCLUSIVE),
    (refusal_stops_a_group_with_manual_failover, ROLES),
    (successor_was_promoted_while_its_agent_restarted, ROLES),
    (replica_was_promoted_while_its_agent_restarted, ROLES),
    (replica_dies_between_the_grant_and_the_promotion, ELECTING),
    (agent_dies_in_a_promotion, ELECTING),
    (removal_does_not_lift_the_block, ELECTING),
    (refused_last_primary_wins_after_a_restart_of_all, ELECTING),
    (admin_chooses_the_refused_last_primary, ELECTING),
    (blocked_group_is_stopped_and_started, ELECTING),
    (successor_was_promoted_by_hand, ROLES),
    (other_replica_was_promoted_by_hand, ROLES),
    (destination_was_promoted_by_hand, ROLES),
    (replica_has_restarted_since_the_loss, ELECTING),
    (replica_restarts_between_two_monitor_actions, ELECTING),
    (replica_restarts_while_its_agent_is_down, ELECTING),
    (other_replica_restarts_just_before_the_election, ELECTING),
    (candidate_restarts_just_before_the_election, ELECTING),
    (candidate_restarts_during_the_election, ELECTING),
    (start_is_unreadable_during_the_election, ELECTING),
    (unreadable_start_turns_out_to_be_the_same, ELECTING),
    (unreadable_start_turns_out_to_be_new, ELECTING),
    (replica_restarts_while_a_crashed_primary_is_still_reported, ELECTING),
    (failing_query_of_a_position_is_reported_once, ELECTING),
    (quick_restart_beside_the_primary_blocks_nothing, ELECTING),
    (drain_does_not_lift_the_block, ELECTING),
    (successor_dies_before_its_promotion, ELECTING),
    (agent_of_a_replica_restarts_during_the_failover, ELECTING),
    (replica_is_down_at_the_loss, ELECTING),
    (replicas_that_kept_running_elect, ELECTING),
    (dead_replica_loses_its_score, ELECTING),
)
