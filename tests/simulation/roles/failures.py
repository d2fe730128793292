"""Stories of what goes wrong with a primary and its replicas."""

import asyncio
from dataclasses import replace

from reconciler.decide.records import OperationKind
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.roles import Intent
from tests.simulation.roles.steps import (
    ROLES,
    actions,
    begin,
    failed_on,
    instance,
    kill,
    lines_since,
    place,
    power_on,
    promote_by_hand,
    reach,
    reasons,
    roles,
    runs_already,
    set_score,
    stays,
    succeed,
    until_action,
    until_told,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.instances import TIMEOUT_S
from tests.support.simulator.play import never, until
from tests.support.simulator.restoring import FIRST, back_up, restore, say_restored
from tests.support.simulator.scenarios import (
    ask,
    blocked,
    expect,
    isolate,
    ownership,
    rejoin,
)

MOVE = OperationKind.MOVE
DECEIVED = replace(ROLES, deceives=True)
STOPPING = replace(ROLES, stop=("a",))


async def server_of_the_primary_dies(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.paths.lead_with("n3")  # the bound leaves no time for an election in the store
    cluster.set_power("n1", False)
    await reach(cluster, "-PR", "n2", within_s=3.0)
    await reach(cluster, "RPR", "n2")


async def server_of_the_primary_dies_with_the_store_leader(cluster: SimCluster) -> None:
    start = await begin(cluster)
    cluster.world.paths.lead_with("n1")
    cluster.set_power("n1", False)
    await until_action(cluster, "n2", "pre-promote")
    early = lines_since(cluster, start, "group_judged group=a phase=online")
    expect(not early, f"no event calls the group online before its promotion: {early}")
    await reach(cluster, "RPR", "n2")


async def replicas_are_told_of_a_lost_primary(cluster: SimCluster) -> None:
    """heartbeat:pgsql publishes each replica's position when it is told of a demotion."""
    await begin(cluster)
    cluster.set_power("n1", False)
    await until(cluster, lambda: place(cluster) == "n2", "a failover")
    told = actions(cluster, "n3")[:3]
    expect(told == ["post-demote", "pre-promote", "post-promote"], f"n3 is notified: {told}")
    notice = cluster.world.database.actions[0][2]
    whole = Intent(demote=("n1",), stop=("n1",), promote=("n2",))
    expect(notice is not None and notice.intent == whole, f"it is no switchover: {notice}")
    await reach(cluster, "RPR", "n2")


async def replica_dies_between_two_notifications(cluster: SimCluster) -> None:
    """PAF's promotion waits without end for the position of each replica in the lists."""
    await begin(cluster)
    database = cluster.world.database
    database.action_s["notify"] = 4.0
    cluster.set_power("n1", False)
    await until_action(cluster, "n3", "post-demote")
    cluster.hang_agent("n3")
    await until(cluster, lambda: "promote n2" in actions(cluster), "the promotion", within_s=60)
    notice = next(notice for _, action, notice in database.actions if action == "promote")
    expect(notice is not None and "n3" not in notice.roles, f"n3 is not listed: {notice}")


async def server_of_the_primary_dies_with_its_bmc(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await until(cluster, lambda: blocked(cluster), "the group is blocked")
    await stays(cluster, lambda: roles(cluster), "the replicas", 15.0)
    await ask(cluster, OperationKind.CONFIRM_FENCE, "server/n1", boot_id="n1-boot-1")
    await reach(cluster, "-PR", "n2")


async def primary_dies_until_it_has_no_restarts(cluster: SimCluster) -> None:
    await begin(cluster)
    kill(cluster, "n1")
    await reach(cluster, "PRR", "n1", within_s=6.0)
    expect(ownership(cluster).epoch == 1, "it is promoted in place")
    for _ in range(3):
        await asyncio.sleep(3.0)
        kill(cluster, "n1")
        await until(cluster, cluster.is_converged, "a primary")
    expect(place(cluster) == "n2", f"it has failed over: {roles(cluster)}")


async def replicas_die(cluster: SimCluster) -> None:
    """A lost replica blocks nothing, even if it cannot be fenced."""
    start = await begin(cluster)
    kill(cluster, "n2")
    await reach(cluster, "PRR", "n1", within_s=6.0)
    await asyncio.sleep(1.0)
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.set_power("n3", False)
    await asyncio.sleep(1.0)
    expect(not lines_since(cluster, start, "down server=n1"), "the primary is not disturbed")
    await succeed(cluster, MOVE, to="n2")
    cluster.set_power("n3", True)
    await reach(cluster, "RPR", "n2")


async def primary_is_isolated(cluster: SimCluster) -> None:
    """Its BMC says off and does nothing, so only the freeze keeps it from serving."""
    await begin(cluster)
    cluster.world.hosts["n1"].bmc = "lies"
    isolate(cluster, "n1")
    is_still = lambda: (one := instance(cluster, "n1")) is None or one.still  # noqa: E731
    await until(cluster, is_still, "the instance is frozen", within_s=1.5)
    await until(cluster, lambda: place(cluster) == "n2", "a failover")
    rejoin(cluster, "n1")
    await until(cluster, lambda: cluster.primaries() == ["n2"], "the old primary ends")


async def _report_off(cluster: SimCluster, server: str, result: str) -> None:
    """Make the server's BMC read off, and wait for a fence with this result."""
    start = len(cluster.world.trace)
    cluster.world.hosts[server].bmc = "says-off"
    await until(cluster, lambda: bool(lines_since(cluster, start, result)), result)


async def _resume_as_fenced(cluster: SimCluster, server: str) -> None:
    host = cluster.world.hosts[server]
    boot = host.boot
    expect(instance(cluster, server) is not None, "the instance has survived the fence")
    cluster.unfreeze(server)
    await until(cluster, lambda: instance(cluster, server) is None, "its stop", within_s=0.5)
    await until(cluster, lambda: host.boot > boot, f"{server} resets itself")


async def frozen_replica_is_reported_off(cluster: SimCluster) -> None:
    """Its server has no group's address, so nothing contradicts the BMC."""
    await begin(cluster)
    cluster.freeze("n3")
    await _report_off(cluster, "n3", "fence_confirmed")
    await succeed(cluster, OperationKind.STOP)
    await until(cluster, lambda: cluster.owner("a@n3") is None, "the instance counts as stopped")
    await _resume_as_fenced(cluster, "n3")


async def replica_reported_off_cannot_be_stopped(cluster: SimCluster) -> None:
    """The other servers rely on the fence, so only the reset can make it true."""
    await begin(cluster)
    host = cluster.world.hosts["n3"]
    boot = host.boot
    cluster.freeze("n3")
    await _report_off(cluster, "n3", "fence_confirmed")
    host.failing_stops = True
    cluster.unfreeze("n3")
    await until(cluster, lambda: host.boot > boot, "n3 resets itself")
    expect(place(cluster) == "n1", "the primary stays")


async def frozen_primary_without_an_address_is_reported_off(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.answering = False
    cluster.freeze("n1")
    await _report_off(cluster, "n1", "fence_confirmed")
    await until(cluster, lambda: place(cluster) == "n2", "a failover")
    await _resume_as_fenced(cluster, "n1")
    await reach(cluster, "RPR", "n2")


async def address_of_a_frozen_primary_contradicts_its_bmc(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.freeze("n1")
    await _report_off(cluster, "n1", "still answers from MAC")
    await stays(cluster, lambda: (roles(cluster), cluster.owner("a")), "the primary", 15.0)


async def etcd_member_of_a_silent_replica_contradicts_its_bmc(cluster: SimCluster) -> None:
    start = await begin(cluster)
    cluster.hang_agent("n3")
    cluster.kill_pulse("n3", 30.0)
    await _report_off(cluster, "n3", "the etcd member on n3 still answers")
    await never(cluster, lambda: bool(lines_since(cluster, start, "fence_confirmed")), "a proof", 8)


async def primary_is_isolated_for_a_moment(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    isolate(cluster, "n1")
    await asyncio.sleep(2.0)
    rejoin(cluster, "n1")
    await until(cluster, cluster.is_converged, "it is thawed", within_s=5.0)
    await stays(cluster, lambda: roles(cluster), "the primary", 8.0)
    expect(not actions(cluster), f"nothing is restarted: {actions(cluster)}")


async def primary_must_stop_without_the_store(cluster: SimCluster) -> None:
    """Its agent hangs, so the heartbeat daemon must end the instance with the group."""
    await begin(cluster)
    cluster.hang_agent("n1")
    cluster.world.store_stall_until = cluster.loop.now + 12.0
    await until(cluster, lambda: not cluster.primaries(), "the primary ends", within_s=9.0)
    expect(roles(cluster) == "-RR", f"replicas go on: {roles(cluster)}")
    cluster.unhang_agent("n1")
    await until(cluster, cluster.is_converged, "all runs again")


async def promotion_waits_for_the_heartbeat_daemon(cluster: SimCluster) -> None:
    await begin(cluster)
    moving = asyncio.ensure_future(ask(cluster, OperationKind.MOVE, "group/a", "n2"))
    await until_action(cluster, "n1", "demote")
    cluster.world.hosts["n2"].memory["drops_answers"] = True
    await stays(cluster, lambda: "promote n2" in actions(cluster), "no promotion", 2.5)
    del cluster.world.hosts["n2"].memory["drops_answers"]
    await moving
    await until(cluster, lambda: roles(cluster).count("P") == 1, "a primary")


async def promote_hangs(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.hangs.add(("n2", "promote"))
    await ask(cluster, MOVE, "group/a", "n2")
    await until(cluster, cluster.is_converged, "another server is primary")
    expect(place(cluster) != "n2" and "stop n2" in actions(cluster), str(actions(cluster)))


async def promote_completes_late(cluster: SimCluster) -> None:
    """The monitor says replica after the timeout, but the database is still at it."""
    await begin(cluster)
    cluster.world.database.late_s["n2"] = TIMEOUT_S + 4.0
    await ask(cluster, MOVE, "group/a", "n2")
    await until(cluster, cluster.is_converged, "another server is primary")
    await stays(cluster, lambda: roles(cluster), "the primary", 6.0)


async def demote_hangs(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.hangs.add(("n1", "demote"))
    await succeed(cluster, MOVE, to="n2")
    expect(actions(cluster)[:2] == ["demote n1", "stop n1"], str(actions(cluster)))
    await reach(cluster, "RPR", "n2")


async def primary_can_be_neither_demoted_nor_stopped(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.hangs.add(("n1", "demote"))
    cluster.world.hosts["n1"].failing_stops = True
    cluster.operate(MOVE, "group/a", "n2")
    await until(cluster, lambda: place(cluster) == "n2", "a failover")
    expect(cluster.world.hosts["n1"].boot > 1 or not cluster.world.hosts["n1"].powered, "a reset")


async def isolated_replica_cannot_be_stopped(cluster: SimCluster) -> None:
    """Once its server is back, it is monitored again, and no longer reported as stuck."""
    await begin(cluster)
    host = cluster.world.hosts["n3"]
    host.bmc, host.failing_stops = "dead", True
    cluster.set_unkillable("n3", True)
    isolate(cluster, "n3")
    await until(cluster, lambda: bool(lines_since(cluster, 0, "group_stop_failed")), "it is stuck")
    rejoin(cluster, "n3")
    await asyncio.sleep(1.0)
    host.failing_stops = False
    cluster.set_unkillable("n3", False)
    await reach(cluster, "PRR", "n1")
    await asyncio.sleep(5.0)
    expect(not reasons(cluster, "a@n3"), f"nothing is wrong: {reasons(cluster, 'a@n3')}")
    await succeed(cluster, MOVE, to="n3")
    await reach(cluster, "RRP", "n3")


async def notification_hangs(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.hangs.add(("n3", "notify"))
    cluster.operate(MOVE, "group/a", "n2")
    await until_told(cluster, "waiting for n3", within_s=TIMEOUT_S)
    await reach(cluster, "RPR", "n2")


async def agent_of_a_replica_hangs_in_a_change(cluster: SimCluster) -> None:
    """The change goes on without it, and its instance is restarted afterwards."""
    await begin(cluster)
    cluster.world.database.action_s["notify"] = 0.5
    cluster.operate(MOVE, "group/a", "n2")
    await until_action(cluster, "n3", "pre-demote")
    cluster.hang_agent("n3")
    await until(cluster, lambda: place(cluster) == "n2", "the move")
    cluster.unhang_agent("n3")
    await until(cluster, cluster.is_converged, "all runs")


async def agent_refuses_a_promotion(cluster: SimCluster) -> None:
    """PAF elects in this way: the replica with the best score has not got all data."""
    await begin(cluster)
    cluster.world.database.positions["n3"] = 1
    cluster.set_power("n1", False)
    await until(cluster, lambda: place(cluster) == "n3", "n3 is promoted", within_s=5.0)
    await reach(cluster, "RRP", "n3")
    expect(actions(cluster).count("promote n2") == 1, f"n2 is tried once: {actions(cluster)}")
    expect(not failed_on(cluster), f"the refusal is no failure: {failed_on(cluster)}")


async def agent_refuses_a_promotion_after_a_failure(cluster: SimCluster) -> None:
    """The failure of the primary counts, but not the election that follows it."""
    await begin(cluster)
    cluster.world.database.positions["n3"] = 1
    cluster.world.hosts["n1"].failing_starts = True
    cluster.world.stop_resource("n1", "a-1", "itself")
    await until(cluster, lambda: place(cluster) == "n3", "n3 is promoted", within_s=60.0)
    expect("promote n2" in actions(cluster), f"n2 is tried first: {actions(cluster)}")
    expect(failed_on(cluster) == ["n1"], f"only n1 has failed: {failed_on(cluster)}")


async def replica_is_promoted_by_hand(cluster: SimCluster) -> None:
    start = await begin(cluster)
    promote_by_hand(cluster, "n3")
    await reach(cluster, "PRR", "n1", within_s=5.0)
    expect(actions(cluster) == ["demote n3"], f"the primary is left alone: {actions(cluster)}")
    expect(bool(lines_since(cluster, start, "unowned_primary_found")), "it is reported")


async def replica_promoted_by_hand_gives_scores(cluster: SimCluster) -> None:
    """PAF's monitor on a primary disqualifies every server that is not its replica."""
    await begin(cluster)
    cluster.world.database.deposes["n3"] = "n1"
    promote_by_hand(cluster, "n3")
    await reach(cluster, "PRR", "n1", within_s=5.0)
    await stays(cluster, lambda: roles(cluster), "the primary", 5.0)
    expect(actions(cluster) == ["demote n3"], f"the primary is left alone: {actions(cluster)}")


async def replica_promoted_by_hand_is_not_elected(cluster: SimCluster) -> None:
    """Its new timeline looks like more data, until it was copied anew and has a score again."""
    await begin(cluster)
    database = cluster.world.database
    database.positions["n3"], database.scores["n3"] = 1, "1001"
    database.action_s |= {"demote": 1.0, "notify": 0.5}
    promote_by_hand(cluster, "n3")
    await until_action(cluster, "n1", "pre-demote")
    key = cluster.keys.attributes("n3")
    known = Attributes.from_bytes(cluster.world.state.get(key).value)
    late = {**known.kept, "master-pg": "990"}  # from a monitor that had begun on the primary
    cluster.store(key, known.model_copy(update={"kept": late}).to_bytes())
    await until(cluster, lambda: "demote n3" in actions(cluster), "the demotion")
    expect(b"master-pg" not in cluster.world.state.get(key).value, "its old scores are removed")
    database.scores["n3"] = "-1000"
    await reach(cluster, "PRR", "n1")
    refused = await ask(cluster, MOVE, "group/a", "n3")
    expect("promoted by hand" in refused.result, f"told why: {refused.result}")
    cluster.set_power("n1", False)
    await reach(cluster, "RPR", "n2")
    expect("promote n3" not in actions(cluster), f"n3 is not elected: {actions(cluster)}")
    database.scores["n3"] = "1"  # PAF's own, until the primary's next monitor
    await asyncio.sleep(3.0)
    database.scores["n3"] = "-1000"
    await asyncio.sleep(3.0)
    refused = await ask(cluster, MOVE, "group/a", "n3")
    expect("promoted by hand" in refused.result, f"it is still marked: {refused.result}")
    database.scores["n3"] = "10"
    await asyncio.sleep(13.0)
    await succeed(cluster, MOVE, to="n3")


async def new_primary_scores_its_replicas_soon(cluster: SimCluster) -> None:
    """Until then nobody could take over, so it does not wait for its next regular monitor."""
    await begin(cluster)
    await succeed(cluster, MOVE, to="n2")
    for server in ("n1", "n3"):
        set_score(cluster, server, "-1000")
    await asyncio.sleep(0.3)
    cluster.world.database.scores["n2"] = "1001"
    key = cluster.keys.attributes("n2")
    is_monitored = lambda: b"1001" in cluster.world.state.get(key).value  # noqa: E731
    await until(cluster, is_monitored, "the monitor runs", within_s=1.3)


async def primary_is_demoted_by_hand(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.set_primary("n1", "pg@n1", is_primary=False, by_hand=True)
    await reach(cluster, "PRR", "n1", within_s=6.0)


async def primary_misses_a_notification(cluster: SimCluster) -> None:
    """A slow monitor holds up its answer. It keeps running, and is told of the next change."""
    start, database = await begin(cluster), cluster.world.database
    database.slow_monitor_s["n1"] = 20.0
    await asyncio.sleep(3.0)
    database.slow_monitor_s.clear()
    kill(cluster, "n3")
    await until(cluster, lambda: bool(lines_since(cluster, start, "not_answering")), "n1 is late")
    await stays(cluster, lambda: roles(cluster)[0], "the role of n1", 30.0)
    database.actions.clear()
    kill(cluster, "n2")
    await until_action(cluster, "n1", "post-start")


async def running_primary_is_adopted(cluster: SimCluster) -> None:
    """It stays primary while the first grant waits for a slow instance."""
    power_on(cluster)
    runs_already(cluster, "n3")
    cluster.world.hosts["n1"].hung_drivers = True
    await asyncio.sleep(7.0)
    cluster.world.hosts["n1"].hung_drivers = False
    await reach(cluster, "RRP", "n3")
    expect(sorted(actions(cluster)) == ["start n1", "start n2"], str(actions(cluster)))


async def two_primaries_are_found(cluster: SimCluster) -> None:
    """Neither is the cluster's, so a person chooses."""
    power_on(cluster)
    runs_already(cluster, "n2")
    runs_already(cluster, "n3")
    await until_told(cluster, "is already a primary", within_s=20.0)
    expect((roles(cluster), cluster.owner("a")) == ("RPP", None), roles(cluster))
    cluster.world.set_primary("n2", "pg@n2", is_primary=False, by_hand=True)
    await stays(cluster, lambda: cluster.owner("a"), "the owner", 10.0)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await reach(cluster, "RRP", "n3")
    expect("promote n3" in actions(cluster), "its resource agent records the choice")


async def no_score_is_positive(cluster: SimCluster) -> None:
    scores = cluster.world.database.scores
    scores |= {"n1": None, "n2": "-1", "n3": "nonsense"}
    power_on(cluster)
    await until_told(cluster, "waiting for a promotion score")
    await until(cluster, lambda: blocked(cluster), "the group is blocked", within_s=70.0)
    expect("n2: its promotion score is -1" in reasons(cluster), reasons(cluster))
    scores["n3"] = "0"
    await reach(cluster, "RRP", "n3", within_s=4.0)


async def score_of_the_owner_turns_negative(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.scores |= {"n1": "-INFINITY", "n3": "11"}
    await reach(cluster, "RRP", "n3", within_s=8.0)


async def score_falls_while_the_grant_travels(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.scores["n2"] = "11"
    await asyncio.sleep(3.0)
    cluster.world.database.scores["n1"] = "-1"
    await until(cluster, lambda: ownership(cluster).releasing, "n1 is asked to release")
    cluster.world.slow_keys[cluster.keys.group("a")] = 1.5
    await until(cluster, lambda: bool(lines_since(cluster, 0, "group_stopped")), "it has stopped")
    await asyncio.sleep(0.2)
    set_score(cluster, "n2", "-1")
    await asyncio.sleep(1.0)
    cluster.world.slow_keys.clear()
    await reach(cluster, "RRP", "n3")
    expect(ownership(cluster).epoch == 2, "n2 was never given the group")


async def score_falls_before_the_promotion(cluster: SimCluster) -> None:
    """The target's agent learns of its grant and of its new score together."""
    await begin(cluster)
    to = "n3" if cluster.coordinator() == "n2" else "n2"
    cluster.operate(MOVE, "group/a", to)
    await until(cluster, lambda: bool(lines_since(cluster, 0, "instance_demoted")), "the demotion")
    cluster.hang_agent(to)
    await until(cluster, lambda: cluster.owner("a") == to, "the grant")
    set_score(cluster, to, "-1")
    cluster.world.slow_keys[cluster.keys.group("a")] = 1.0
    await asyncio.sleep(0.1)
    cluster.unhang_agent(to)
    await until(cluster, lambda: place(cluster) not in (None, to), "another server is primary")
    expect(f"promote {to}" not in actions(cluster), f"{to} is not promoted: {actions(cluster)}")


async def server_stands_still_before_its_promotion(cluster: SimCluster) -> None:
    """It is confirmed off by mistake, and wakes between the notification and the promotion."""
    await begin(cluster)
    await succeed(cluster, MOVE, "group/b", "n3")
    cluster.world.excuse("proof_before_takeover")  # the replica on n2 outlives the confirmation
    cluster.world.database.action_s["notify"] = 0.5
    cluster.world.hosts["n2"].bmc, cluster.world.answering = "dead", False
    cluster.operate(MOVE, "group/a", "n2")
    await until_action(cluster, "n2", "pre-promote")
    cluster.freeze("n2")
    await asyncio.sleep(15.0)  # until its session has ended
    await ask(cluster, OperationKind.CONFIRM_FENCE, "server/n2", boot_id="n2-boot-1")
    await until(cluster, lambda: place(cluster) not in (None, "n2"), "another server is primary")
    cluster.unfreeze("n2")
    await asyncio.sleep(8.0)
    expect("promote n2" not in actions(cluster), f"n2 is not promoted: {actions(cluster)}")


async def agents_die_in_a_change(cluster: SimCluster) -> None:
    """The acting agent dies during the demotion, and the next one during the promotion."""
    await begin(cluster)
    cluster.world.database.action_s |= {"demote": 3.0, "promote": 3.0}
    cluster.operate(MOVE, "group/a", "n2")
    for server, action in (("n1", "demote"), ("n2", "promote")):
        await until_action(cluster, server, action)
        cluster.crash_agent(server)
    await reach(cluster, "RPR", "n2")


async def coordinator_dies_in_a_change(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.action_s["notify"] = 0.5
    leader = cluster.coordinator() or ""
    source, target = (name for name in cluster.names if name != leader)
    if source != "n1":
        await succeed(cluster, MOVE, to=source)
    cluster.world.database.actions.clear()
    cluster.operate(MOVE, "group/a", target)
    await until_action(cluster, leader, "pre-demote")
    cluster.set_power(leader, False)
    await until(cluster, lambda: place(cluster) == target, "the move ends")
    cluster.set_power(leader, True)
    await until(cluster, cluster.is_converged, "all runs")


async def store_is_away(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.store_stall_until = cluster.loop.now + 20.0
    await stays(cluster, lambda: (roles(cluster), actions(cluster)), "every role", 35.0)


async def all_lose_power(cluster: SimCluster) -> None:
    """All start as replicas. The last one has the best score, and is waited for."""
    await begin(cluster)
    for name in cluster.names:
        cluster.set_power(name, False)
    cluster.world.database.scores["n3"] = "100"
    await asyncio.sleep(15.0)
    cluster.world.hosts["n3"].slow_drivers_s = 3.0
    power_on(cluster)
    await reach(cluster, "RRP", "n3", within_s=45.0)


async def all_lose_power_and_the_primary_stays_off(cluster: SimCluster) -> None:
    """The slower replica may be the only one with the last writes."""
    await begin(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    for name in cluster.names:
        cluster.set_power(name, False)
    cluster.world.database.positions["n3"] = 1
    await asyncio.sleep(15.0)
    cluster.world.hosts["n3"].slow_drivers_s = 8.0
    for name in ("n2", "n3"):
        cluster.set_power(name, True)
    await until(cluster, lambda: roles(cluster)[1] == "R", "the instance on n2 starts")
    await ask(cluster, OperationKind.CONFIRM_FENCE, "server/n1", boot_id="n1-boot-1")
    while instance(cluster, "n3") is None:
        expect(cluster.owner("a") != "n2", "the grant waits for the instance on n3")
        await asyncio.sleep(0.05)
    await reach(cluster, "-RP", "n3", within_s=45.0)


async def store_is_restored(cluster: SimCluster) -> None:
    """The backup names n1, but n3 is the primary. Afterwards, n2 has the highest score."""
    cluster.world.state.store_id = FIRST
    await begin(cluster)
    backup = back_up(cluster)
    expect(cluster.keys.attributes("n1") not in backup, "a backup has no scores")
    await succeed(cluster, MOVE, to="n3")
    cluster.world.database.scores["n2"] = "100"
    restore(cluster, backup, 50)
    await stays(cluster, lambda: roles(cluster), "every role", 10.0)
    say_restored(cluster)
    await reach(cluster, "RRR", None)
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", 130.0)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await reach(cluster, "RRP", "n3")
    await asyncio.sleep(5.0)
    for is_on in (False, True):
        for server in cluster.names:
            cluster.set_power(server, is_on)
    await until(cluster, lambda: "P" in roles(cluster), "a cold start without an admin")


STORIES = (
    (store_is_restored, ROLES),
    (server_of_the_primary_dies, ROLES),
    (server_of_the_primary_dies_with_the_store_leader, ROLES),
    (replicas_are_told_of_a_lost_primary, ROLES),
    (replica_dies_between_two_notifications, ROLES),
    (server_of_the_primary_dies_with_its_bmc, ROLES),
    (primary_dies_until_it_has_no_restarts, ROLES),
    (replicas_die, ROLES),
    (primary_is_isolated, DECEIVED),
    (frozen_replica_is_reported_off, DECEIVED),
    (replica_reported_off_cannot_be_stopped, DECEIVED),
    (frozen_primary_without_an_address_is_reported_off, DECEIVED),
    (address_of_a_frozen_primary_contradicts_its_bmc, ROLES),
    (etcd_member_of_a_silent_replica_contradicts_its_bmc, ROLES),
    (primary_is_isolated_for_a_moment, ROLES),
    (primary_must_stop_without_the_store, STOPPING),
    (promotion_waits_for_the_heartbeat_daemon, ROLES),
    (promote_hangs, ROLES),
    (promote_completes_late, ROLES),
    (demote_hangs, ROLES),
    (primary_can_be_neither_demoted_nor_stopped, ROLES),
    (isolated_replica_cannot_be_stopped, ROLES),
    (notification_hangs, ROLES),
    (primary_misses_a_notification, ROLES),
    (agent_of_a_replica_hangs_in_a_change, ROLES),
    (agent_refuses_a_promotion, ROLES),
    (agent_refuses_a_promotion_after_a_failure, ROLES),
    (replica_is_promoted_by_hand, ROLES),
    (replica_promoted_by_hand_gives_scores, ROLES),
    (replica_promoted_by_hand_is_not_elected, ROLES),
    (new_primary_scores_its_replicas_soon, ROLES),
    (primary_is_demoted_by_hand, ROLES),
    (running_primary_is_adopted, ROLES),
    (two_primaries_are_found, ROLES),
    (no_score_is_positive, ROLES),
    (score_of_the_owner_turns_negative, ROLES),
    (score_falls_while_the_grant_travels, ROLES),
    (score_falls_before_the_promotion, ROLES),
    (server_stands_still_before_its_promotion, ROLES),
    (agents_die_in_a_change, ROLES),
    (coordinator_dies_in_a_change, ROLES),
    (store_is_away, ROLES),
    (all_lose_power, ROLES),
    (all_lose_power_and_the_primary_stays_off, ROLES),
)
