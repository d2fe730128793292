"""Stories of what operators do with a group that has instances."""

import asyncio

from reconciler.decide.records import GroupStatus, OperationKind, OperationPhase
from reconciler.decide.records.maintenance import Pause, pause_name
from reconciler.decide.records.roles import Intent
from specs.instances import ALL_PRIMARY, EVERYWHERE, ONCE, PRIMARY_REPLICA
from tests.simulation.roles.steps import (
    CLONES,
    PEERS,
    ROLES,
    actions,
    begin,
    change_database,
    change_group,
    instance,
    kill,
    lines_since,
    place,
    power_on,
    promote_by_hand,
    reach,
    roles,
    stays,
    succeed,
    until_action,
    until_told,
    versions,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.database import BROKEN, NAME
from tests.support.simulator.faults import change
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import ask, expect, operation, ownership

MOVE, START, STOP = OperationKind.MOVE, OperationKind.START, OperationKind.STOP
RESTART = OperationKind.RESTART


async def first_start_waits_for_the_best_score(cluster: SimCluster) -> None:
    """The slowest server has the best score."""
    cluster.world.database.scores["n3"] = "INFINITY"
    cluster.world.hosts["n3"].slow_drivers_s = 3.0
    power_on(cluster)
    await reach(cluster, "RRP", "n3")
    expect(actions(cluster)[3:] == ["promote n3"], f"all start first: {actions(cluster)}")


async def higher_score_moves_nothing(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.scores["n2"] = "1000"
    await stays(cluster, lambda: roles(cluster), "the primary", 8.0)


async def move_is_a_switchover(cluster: SimCluster) -> None:
    """Every instance is told the whole change, and the address outlasts the primary role."""
    start = await begin(cluster)
    await succeed(cluster, MOVE, to="n2")
    expect((roles(cluster), place(cluster)) == ("RPR", "n2"), "n2 is primary when the move ends")
    expect(actions(cluster) == ["demote n1", "promote n2"], f"no restart: {actions(cluster)}")
    told = ["pre-demote", "post-demote", "pre-promote", "post-promote"]
    expect(actions(cluster, "n3") == told, f"n3 is notified: {actions(cluster, 'n3')}")
    intents = {notice and notice.intent for _, _, notice in cluster.world.database.actions}
    expect(intents == {Intent(demote=("n1",), promote=("n2",))}, f"one change: {intents}")
    steps = [line.split(maxsplit=1)[1] for line in cluster.world.trace[start:]]
    order = [
        "down server=n1 resource=a-1",
        "replica server=n1",
        "down server=n1 resource=a-0",
        "primary server=n2",
        "up server=n2 group=a resource=a-0",
        "up server=n2 group=a resource=a-1",
    ]
    seen = [one for step in steps for one in order if step.startswith(one)]
    expect(seen == order, f"the address stops after the demotion: {seen}")


async def move_without_notifications(cluster: SimCluster) -> None:
    cluster.world.database.notifies = False
    await begin(cluster)
    await succeed(cluster, MOVE, to="n3")
    expect(roles(cluster) == "RRP" and not actions(cluster, "n2"), "n2 is told nothing")


async def move_to_a_server_without_a_score(cluster: SimCluster) -> None:
    cluster.world.database.scores |= {"n2": None, "n3": "-INFINITY"}
    await begin(cluster)
    for server, why in (("n2", "no promotion score"), ("n3", "promotion score is -inf")):
        ended = await ask(cluster, MOVE, "group/a", server)
        expect(ended.phase is OperationPhase.FAILED and why in ended.result.lower(), ended.result)
    expect(not actions(cluster), f"the primary is left alone: {actions(cluster)}")


async def drain_ends_the_role_first(cluster: SimCluster) -> None:
    await begin(cluster)
    await succeed(cluster, OperationKind.DRAIN, "server/n1")
    expect(roles(cluster) == "-PR", f"nothing is left on n1: {roles(cluster)}")
    expect(actions(cluster) == ["demote n1", "promote n2", "stop n1"], str(actions(cluster)))
    await succeed(cluster, OperationKind.UNDRAIN, "server/n1")
    await reach(cluster, "RPR", "n2")


async def stop_and_start(cluster: SimCluster) -> None:
    await begin(cluster)
    await succeed(cluster, STOP)
    expect(roles(cluster) == "---" and actions(cluster)[0] == "demote n1", str(actions(cluster)))
    await stays(cluster, lambda: roles(cluster), "the stopped group", 3.0)
    await succeed(cluster, START, to="n2")
    expect((roles(cluster), place(cluster)) == ("RPR", "n2"), f"it runs on n2: {roles(cluster)}")


async def pause_leaves_everything_alone(cluster: SimCluster) -> None:
    """What an operator did to the instances meanwhile is corrected only afterwards."""
    await begin(cluster)
    key = cluster.keys.pause(pause_name("group/a"))
    cluster.store(key, Pause(target="group/a", for_s=600.0).to_bytes())
    await asyncio.sleep(2.0)
    kill(cluster, "n2")
    promote_by_hand(cluster, "n3")
    await stays(cluster, lambda: actions(cluster), "the list of actions", 10.0)
    cluster.remove(key)
    await reach(cluster, "PRR", "n1")


async def rolling_restart_with_a_program_that_exits(cluster: SimCluster) -> None:
    """Its start succeeds, so the next instance must not restart at once."""
    await begin(cluster)
    change_database(cluster, EVERYWHERE, "2")
    await until(cluster, lambda: "2" in versions(cluster), "the first has restarted")
    await stays(cluster, lambda: versions(cluster), "what runs", 3.0)
    cluster.world.cannot_start.add("pg@n2")
    kill(cluster, "n2")
    await stays(cluster, lambda: versions(cluster), "what runs", 15.0)
    cluster.world.cannot_start.clear()
    await until(cluster, lambda: versions(cluster) == ["2"] * 3, "all have restarted", 90.0)


async def switchover_by_hand_just_before_the_resume(cluster: SimCluster) -> None:
    """`resume` rewrites the pause, and the roles are checked then, long before the next monitor."""
    await begin(cluster)
    key, pause = cluster.keys.pause(pause_name("group/a")), Pause(target="group/a", for_s=600.0)
    cluster.store(key, pause.to_bytes())
    await asyncio.sleep(2.0)
    for server in ("n2", "n3") * 3:
        promote_by_hand(cluster, server)
        cluster.store(key, pause.to_bytes())
        await asyncio.sleep(0.8)
        item = cluster.world.state.get(cluster.keys.group_status(server, f"a@{server}"))
        told = GroupStatus.from_bytes(item.value).resources[0].role if item else None
        expect(told == "primary", f"{server} reports its new role, not {told}")
        cluster.world.set_primary(server, f"{NAME}@{server}", is_primary=False)
        await asyncio.sleep(3.0)
    cluster.remove(key)
    await reach(cluster, "PRR", "n1")


async def resume_waits_for_a_definite_role(cluster: SimCluster) -> None:
    """A monitor action without a result could hide a replica that was promoted by hand."""
    await begin(cluster)
    key, pause = cluster.keys.pause(pause_name("group/a")), Pause(target="group/a", for_s=600.0)

    def is_confirmed() -> bool:
        loops, stored = cluster.agents["n2"], cluster.world.state.get(key)
        checked = loops.roles.checks_in_pause(loops.state.snapshot())
        return stored is not None and checked == [stored.mod_revision]

    cluster.store(key, pause.to_bytes())
    await until(cluster, is_confirmed, "n2 confirms the pause")
    cluster.world.database.unanswered.add("n2")
    await asyncio.sleep(0.5)
    cluster.store(key, pause.to_bytes())
    await asyncio.sleep(0.5)
    expect(not is_confirmed(), "n2 has not confirmed the rewritten pause")
    await stays(cluster, is_confirmed, "its confirmation", 10.0)
    cluster.world.database.unanswered.clear()
    await until(cluster, is_confirmed, "n2 confirms it")
    cluster.remove(key)


async def rolling_restart(cluster: SimCluster) -> None:
    """One instance at a time, the owner's last."""
    await begin(cluster)
    change_database(cluster, cluster.specs.resources[NAME].spec.runs, "2")

    def is_done() -> bool:
        expect(roles(cluster).count("-") <= 1, f"one at a time: {roles(cluster)}")
        expect(versions(cluster)[0] == "1" or versions(cluster)[1:] == ["2", "2"], "n1 is last")
        return versions(cluster) == ["2"] * 3 and cluster.is_converged()

    await until(cluster, is_done, "all have restarted")


async def rolling_restart_with_a_broken_spec(cluster: SimCluster) -> None:
    """It ends at the first failure, says so, and goes on with a corrected spec."""
    await begin(cluster)
    runs = cluster.specs.resources[NAME].spec.runs
    change_database(cluster, runs, BROKEN)
    await until_told(cluster, "the spec is broken", "a@n1")
    expect(roles(cluster).count("-") == 1 and place(cluster) == "n1", f"one ends: {roles(cluster)}")
    await stays(cluster, lambda: (versions(cluster), place(cluster)), "what runs", 15.0)
    change_database(cluster, runs, "2")
    is_done = lambda: versions(cluster) == ["2"] * 3 and cluster.is_converged()  # noqa: E731
    await until(cluster, is_done, "all have restarted")


async def restart_takes_turns(cluster: SimCluster) -> None:
    """Each instance restarts once, the owner's last."""
    start = await begin(cluster)
    await until(cluster, cluster.is_converged, "all run")
    number = cluster.operate(RESTART, f"resource/{NAME}")

    def has_ended() -> bool:
        expect(roles(cluster).count("-") <= 1, f"one at a time: {roles(cluster)}")
        return not getattr(operation(cluster, number), "is_open", True)

    await until(cluster, has_ended, "the restart ends")
    expect(bool(lines_since(cluster, start, "were restarted on n1, n2, n3")), "it succeeds")
    expect(cluster.is_converged(), f"all run when it ends: {roles(cluster)}")
    stops = [
        line.split()[2] for line in lines_since(cluster, start, "resource=pg@") if " down " in line
    ]
    expect(stops == ["server=n2", "server=n3", "server=n1"], f"each stops once: {stops}")


async def restart_halts(cluster: SimCluster) -> None:
    """It ends at a failure, and at a replica that gets no score; the primary is left alone."""
    await begin(cluster)
    cluster.world.cannot_start.add("pg@n2")
    ended = await ask(cluster, RESTART, f"resource/{NAME}")
    expect(
        "n2 has failed" in ended.result and "not restarted: n1, n3" in ended.result, ended.result
    )
    refused = await ask(cluster, RESTART, f"resource/{NAME}")
    expect(not refused.begun and "on n2" in refused.result, refused.result)
    expect("@" not in ended.result + refused.result, "no derived name shows")
    cluster.world.cannot_start.clear()
    await reach(cluster, "PRR", "n1")
    await asyncio.sleep(2.0)
    cluster.world.database.scores["n2"] = "-1"
    number = cluster.operate(RESTART, f"resource/{NAME}", for_s=12.0)
    told = lambda: getattr(operation(cluster, number), "result", "")  # noqa: E731
    await until(cluster, lambda: "on n2, its promotion score is -1" in told(), "it gives up")
    cluster.world.database.scores.clear()
    await stays(cluster, lambda: roles(cluster), "what runs", 8.0)
    expect(not {"stop n1", "stop n3"} & {*actions(cluster)}, str(actions(cluster)))


async def address_follows_healthy_instances(cluster: SimCluster) -> None:
    start = await begin(cluster)
    await succeed(cluster, MOVE, to="n2")
    expect(not lines_since(cluster, start, "resource=pg"), "a move touches no instance")
    kill(cluster, "n2")
    await until(cluster, lambda: roles(cluster) == "RRR", "a restart in place")
    await stays(cluster, lambda: place(cluster), "the owner", 3.0)
    cluster.world.cannot_start.add("pg@n2")
    kill(cluster, "n2")
    await reach(cluster, "R-R", "n1")
    await until_told(cluster, "it can start nowhere", "a@n2")
    cluster.world.cannot_start.clear()
    await reach(cluster, "RRR", "n1")


async def all_are_primaries(cluster: SimCluster) -> None:
    """Each is promoted while its score allows it, and the group runs beside a primary."""
    scores = cluster.world.database.scores
    scores["n3"] = None
    await begin(cluster)
    await reach(cluster, "PPR", "n1")
    scores["n3"] = "10"
    await reach(cluster, "PPP", "n1")
    scores["n1"] = "-1"
    await reach(cluster, "RPP", "n2")
    cluster.set_power("n2", False)
    await reach(cluster, "RPP", "n3")


async def first_primary_is_promoted_alone(cluster: SimCluster) -> None:
    """Like `galera`, the agent gets no notifications. The others then join together."""
    cluster.world.database.notifies = False
    cluster.world.database.action_s["promote"] = 3.0
    promotions = lambda: sum("promote" in action for action in actions(cluster))  # noqa: E731
    power_on(cluster)
    await until(cluster, lambda: promotions() > 1, "a second promotion")
    expect(roles(cluster).count("P") == 1, "the first promotion has ended before the second")
    await until(cluster, lambda: promotions() > 2, "a third promotion")
    expect(roles(cluster).count("P") == 1, "the others join together")
    await reach(cluster, "PPP", "n1")


async def failed_first_promotion_is_stopped_first(cluster: SimCluster) -> None:
    """It may have founded a cluster, so the next instance must not found one beside it."""
    database = cluster.world.database
    database.notifies, database.scores["n3"] = False, None
    database.late_s |= {"n1": 7.0, "n2": 7.0}
    steps = lambda: [one for one in actions(cluster) if not one.startswith("start")]  # noqa: E731
    power_on(cluster)
    await until(cluster, lambda: len(steps()) > 2, "a second promotion")
    first = steps()[0].split()[1]
    expect(steps()[1] == f"stop {first}", f"it is stopped before the next one: {steps()}")
    database.late_s.clear()
    database.scores.clear()
    await until(cluster, lambda: roles(cluster) == "PPP", "all are promoted", within_s=90.0)


async def joining_ends_when_the_primaries_are_gone(cluster: SimCluster) -> None:
    database = cluster.world.database
    database.notifies, database.patient = False, {"n3"}
    database.scores |= {"n2": None, "n3": None}
    power_on(cluster)
    await reach(cluster, "PRR", "n1", within_s=90.0)
    database.scores["n3"] = "10"
    await until_action(cluster, "n3", "promote")
    await stays(cluster, lambda: actions(cluster, "n3"), "the promotion", 30.0)
    database.scores["n1"] = "-1"
    await until_action(cluster, "n3", "stop")
    database.patient.clear()
    database.scores.clear()
    await until(cluster, lambda: roles(cluster) == "PPP", "all are promoted", within_s=90.0)


async def lost_first_primary_holds_the_others_back(cluster: SimCluster) -> None:
    """It may have founded a cluster, which the others cannot see until it is proven off."""
    database = cluster.world.database
    database.notifies = False
    database.scores |= {"n2": None, "n3": None}
    power_on(cluster)
    await reach(cluster, "PRR", "n1")
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.freeze("n1")
    session = cluster.keys.session("n1")
    await until(cluster, lambda: not cluster.world.state.get(session), "no session", within_s=90.0)
    database.scores["n2"] = "10"
    await stays(cluster, lambda: roles(cluster)[1], "the role of n2", 10.0)
    cluster.world.hosts["n1"].bmc = "ok"
    await until(cluster, lambda: roles(cluster)[1] == "P", "n2 is promoted", within_s=90.0)


async def promotion_is_declined(cluster: SimCluster) -> None:
    """Only the monitor shows that the instance has not joined. It must not get the address."""
    cluster.world.database.declines.add("n1")
    power_on(cluster)
    await reach(cluster, "RPP", "n2", within_s=90.0)
    expect(ownership(cluster, "a").epoch == 1, "the group was never given to n1")
    cluster.world.database.declines.clear()
    await reach(cluster, "PPP", "n2")


async def another_group_needs_an_instance(cluster: SimCluster) -> None:
    await begin(cluster)
    change_group(cluster, "b", withInstance=[{"group": "a"}])
    await stays(cluster, lambda: place(cluster, "b"), "the owner of b", 3.0)
    cluster.world.cannot_start.add("pg@n2")
    kill(cluster, "n2")
    await until(cluster, lambda: place(cluster, "b") == "n3", "b leaves the failed instance")
    refused = await ask(cluster, MOVE, "group/b", "n2")
    expect("the instance of group a" in refused.result, f"told why: {refused.result}")
    await succeed(cluster, STOP)
    await until_told(cluster, "group a is stopped", "b")


async def runs_changes(cluster: SimCluster) -> None:
    await begin(cluster)
    change_database(cluster, EVERYWHERE)
    await until(cluster, lambda: roles(cluster) == "RRR" and bool(place(cluster)), "no roles")
    await asyncio.sleep(3.0)
    change_database(cluster, ONCE)
    once = lambda: NAME in cluster.world.hosts[place(cluster) or "n1"].active  # noqa: E731
    await until(cluster, once, "it runs on the owner")
    expect(instance(cluster, cluster.owner("a") or "") is None, "not twice on one server")
    await until(cluster, lambda: roles(cluster) == "---", "the instances end")
    change_database(cluster, PRIMARY_REPLICA)
    await until(cluster, cluster.is_converged, "one primary again")


async def all_primary_becomes_primary_replica(cluster: SimCluster) -> None:
    await begin(cluster)
    change_database(cluster, PRIMARY_REPLICA)
    is_one = lambda: cluster.primaries() == [place(cluster)] and "-" not in roles(cluster)  # noqa: E731
    await until(cluster, is_one, "one primary")
    await asyncio.sleep(3.0)
    change_database(cluster, ALL_PRIMARY)
    await until(cluster, lambda: roles(cluster) == "PPP" and bool(place(cluster)), "all again")


async def servers_leave_and_join_the_group(cluster: SimCluster) -> None:
    await begin(cluster)
    change_group(cluster, "a", servers=["n2", "n3"])
    await reach(cluster, "-PR", "n2")
    expect(actions(cluster)[0] == "demote n1", f"the role ends first: {actions(cluster)}")
    change_group(cluster, "a", servers=["n1", "n2"])
    await reach(cluster, "RP-", "n2")


async def dead_server_is_removed(cluster: SimCluster) -> None:
    """Nothing proves that its replica has stopped, and nothing waits for that."""
    await begin(cluster)
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.set_power("n3", False)
    await asyncio.sleep(12.0)
    for group in cluster.groups:
        change_group(cluster, group, servers=["n1", "n2"])
        await asyncio.sleep(1.0)
    change(cluster, servers={name: cluster.specs.servers[name] for name in ("n1", "n2")})
    await until(cluster, lambda: cluster.owner("a@n3") is None, "its instance is forgotten")
    await succeed(cluster, MOVE, to="n2")


async def group_is_deleted(cluster: SimCluster) -> None:
    await begin(cluster)
    before = cluster.specs
    kept = {name: one for name, one in before.resources.items() if one.spec.group == "b"}
    change(cluster, groups={"b": before.groups["b"]}, resources=kept)
    await reach(cluster, "---", None)
    expect(actions(cluster)[0] == "demote n1", f"the role ends first: {actions(cluster)}")
    await until(cluster, cluster.is_at_rest, "nothing is written any more")
    change(cluster, groups=before.groups, resources=before.resources)
    await until(cluster, cluster.is_converged, "it can be created again")


async def resource_is_deleted(cluster: SimCluster) -> None:
    await begin(cluster)
    change(cluster, resources={n: r for n, r in cluster.specs.resources.items() if n != NAME})
    await reach(cluster, "---", "n1")


STORIES = (
    (first_start_waits_for_the_best_score, ROLES),
    (higher_score_moves_nothing, ROLES),
    (move_is_a_switchover, ROLES),
    (move_without_notifications, ROLES),
    (move_to_a_server_without_a_score, ROLES),
    (drain_ends_the_role_first, ROLES),
    (stop_and_start, ROLES),
    (pause_leaves_everything_alone, ROLES),
    (switchover_by_hand_just_before_the_resume, ROLES),
    (rolling_restart_with_a_program_that_exits, CLONES),
    (rolling_restart, ROLES),
    (rolling_restart, CLONES),
    (rolling_restart, PEERS),
    (rolling_restart_with_a_broken_spec, ROLES),
    (rolling_restart_with_a_broken_spec, CLONES),
    (restart_takes_turns, ROLES),
    (restart_takes_turns, CLONES),
    (restart_takes_turns, PEERS),
    (restart_halts, ROLES),
    (address_follows_healthy_instances, CLONES),
    (all_are_primaries, PEERS),
    (first_primary_is_promoted_alone, PEERS),
    (lost_first_primary_holds_the_others_back, PEERS),
    (failed_first_promotion_is_stopped_first, PEERS),
    (resume_waits_for_a_definite_role, ROLES),
    (joining_ends_when_the_primaries_are_gone, PEERS),
    (promotion_is_declined, PEERS),
    (another_group_needs_an_instance, CLONES),
    (runs_changes, ROLES),
    (all_primary_becomes_primary_replica, PEERS),
    (servers_leave_and_join_the_group, ROLES),
    (dead_server_is_removed, ROLES),
    (group_is_deleted, ROLES),
    (resource_is_deleted, ROLES),
)
