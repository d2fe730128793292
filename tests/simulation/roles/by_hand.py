"""Stories in which an operator changes the roles by hand in maintenance mode."""

import asyncio
from dataclasses import replace

from reconciler.decide.records import OperationKind
from reconciler.decide.records.maintenance import Pause, pause_name
from tests.simulation.roles.elections import ELECTING, confirm_fence
from tests.simulation.roles.steps import (
    ROLES,
    actions,
    begin,
    change_group,
    kill,
    promote_by_hand,
    reach,
    roles,
    stays,
    succeed,
    until_told,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import ask, expect
from tests.support.simulator.world import Running


async def _pause(cluster: SimCluster) -> str:
    await begin(cluster)
    return await _pause_now(cluster)


async def _pause_now(cluster: SimCluster) -> str:
    key = cluster.keys.pause(pause_name("group/a"))
    cluster.store(key, Pause(target="group/a", for_s=600.0).to_bytes())
    await asyncio.sleep(3.0)
    return key


async def _resume_keeps_n3(cluster: SimCluster, pause: str, wanted: str) -> None:
    promote_by_hand(cluster, "n3")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await reach(cluster, wanted, "n3")
    expect("demote n3" not in actions(cluster), f"n3 keeps its writes: {actions(cluster)}")


async def switchover_in_a_pause_is_kept(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    cluster.world.set_primary("n1", "pg@n1", is_primary=False, by_hand=True)
    await _resume_keeps_n3(cluster, pause, "RRP")
    await succeed(cluster, OperationKind.MOVE, to="n1")
    promote_by_hand(cluster, "n3")
    await reach(cluster, "PRR", "n1")


async def primary_is_stopped_and_replaced_in_a_pause(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    kill(cluster, "n1")
    await _resume_keeps_n3(cluster, pause, "RRP")


async def lost_primary_is_replaced_in_a_pause(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    await _fence_by_hand(cluster, "n1")
    await _resume_keeps_n3(cluster, pause, "-RP")


async def _switch_to_n3(cluster: SimCluster) -> str:
    pause = await _pause(cluster)
    cluster.world.set_primary("n1", "pg@n1", is_primary=False, by_hand=True)
    promote_by_hand(cluster, "n3")
    await asyncio.sleep(5.0)
    return pause


async def new_primary_is_silent_after_a_pause(cluster: SimCluster) -> None:
    """Nothing proves that it has stopped, so not even an admin can promote another."""
    pause = await _switch_to_n3(cluster)
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.hang_agent("n3")
    await asyncio.sleep(30.0)
    cluster.remove(pause)
    await stays(cluster, lambda: roles(cluster), "every role", 70.0)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await stays(cluster, lambda: roles(cluster), "every role", 10.0)
    cluster.unhang_agent("n3")
    await reach(cluster, "RRP", "n3", within_s=90.0)


async def new_primary_dies_in_a_pause(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    kill(cluster, "n3")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await reach(cluster, "RRP", "n3")
    expect("promote n1" not in actions(cluster), f"n1 lacks its writes: {actions(cluster)}")


async def admin_gives_up_the_new_primary(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    cluster.world.cannot_start.add("pg@n3")
    kill(cluster, "n3")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await until_told(cluster, "n3 was promoted by hand")
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", 70.0)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PR-", "n1")
    await succeed(cluster, OperationKind.MOVE, to="n2")


async def owner_is_not_fenced_yet_at_the_resume(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    cluster.set_power("n1", False)
    await _resume_keeps_n3(cluster, pause, "RRP")
    expect("post-promote" in actions(cluster, "n2"), "the other replica is told")


async def agent_restarts_around_a_switchover(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    kill(cluster, "n1")
    cluster.crash_agent("n3")
    await _resume_keeps_n3(cluster, pause, "RRP")


async def pause_expires_right_after_a_switchover(cluster: SimCluster) -> None:
    cluster.world.database.monitor_s = 15.0
    pause = await _pause(cluster)
    cluster.world.set_primary("n1", "pg@n1", is_primary=False, by_hand=True)
    promote_by_hand(cluster, "n3")
    cluster.remove(pause)
    await reach(cluster, "RRP", "n3", within_s=60.0)
    expect("demote n3" not in actions(cluster), f"n3 keeps its writes: {actions(cluster)}")


async def rival_in_a_pause_does_not_win_by_a_crash(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    promote_by_hand(cluster, "n3")
    await asyncio.sleep(12.0)
    kill(cluster, "n1")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await reach(cluster, "PRR", "n1")


async def switch_back_ends_the_mark(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    cluster.world.cannot_start.add("pg@n3")
    kill(cluster, "n3")
    await asyncio.sleep(5.0)
    promote_by_hand(cluster, "n1")
    await asyncio.sleep(3.0)
    kill(cluster, "n1")
    cluster.remove(pause)
    cluster.world.cannot_start.clear()
    await reach(cluster, "PRR", "n1", within_s=180.0)
    expect("promote n3" not in actions(cluster), f"n3 lacks writes: {actions(cluster)}")


async def dead_owner_takes_no_mark_away(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    promote_by_hand(cluster, "n3")
    await asyncio.sleep(40.0)
    cluster.world.hosts["n1"].bmc = "ok"
    cluster.remove(pause)
    await reach(cluster, "RRP", "n3", within_s=180.0)
    expect("demote n3" not in actions(cluster), f"n3 keeps its writes: {actions(cluster)}")


async def diverged_server_is_no_switchover(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    promote_by_hand(cluster, "n3")
    await asyncio.sleep(15.0)
    for server in ("n1", "n3"):
        cluster.world.set_primary(server, f"pg@{server}", is_primary=False, by_hand=True)
    await asyncio.sleep(5.0)
    promote_by_hand(cluster, "n3")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await reach(cluster, "PRR", "n1", within_s=120.0)


async def last_of_two_switchovers_counts(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    cluster.world.set_primary("n3", "pg@n3", is_primary=False, by_hand=True)
    promote_by_hand(cluster, "n2")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await reach(cluster, "RPR", "n2", within_s=90.0)
    expect("demote n2" not in actions(cluster), f"n2 keeps its writes: {actions(cluster)}")


def _demote(cluster: SimCluster, server: str) -> None:
    cluster.world.set_primary(server, f"pg@{server}", is_primary=False, by_hand=True)


def _start(cluster: SimCluster, server: str) -> None:
    cluster.world.hosts[server].active[f"pg@{server}"] = Running(f"a@{server}", 0, 0)


async def _switch(cluster: SimCluster, old: str, new: str) -> None:
    _demote(cluster, old)
    promote_by_hand(cluster, new)
    await asyncio.sleep(20.0)


async def _reboot(cluster: SimCluster, server: str) -> None:
    cluster.set_power(server, False)
    await asyncio.sleep(20.0)
    cluster.set_power(server, True)
    await asyncio.sleep(30.0)
    _start(cluster, server)
    await asyncio.sleep(20.0)


async def _keeps(cluster: SimCluster, server: str) -> None:
    wanted = "".join("P" if name == server else "R" for name in cluster.names)
    await reach(cluster, wanted, server, within_s=100.0)
    done = actions(cluster)
    others = [one for one in done if one.startswith("promote") and one != f"promote {server}"]
    expect(not others and f"demote {server}" not in done, f"{server} keeps its writes: {done}")
    await asyncio.sleep(20.0)
    await succeed(cluster, OperationKind.MOVE, to="n1" if server == "n2" else "n2")


async def switch_back_after_a_reboot(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    await _reboot(cluster, "n1")
    await _switch(cluster, "n3", "n1")
    cluster.remove(pause)
    await _keeps(cluster, "n1")


async def switch_to_a_rebooted_replica(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    await _reboot(cluster, "n3")
    await _switch(cluster, "n1", "n3")
    cluster.remove(pause)
    await _keeps(cluster, "n3")


async def old_primary_is_started_by_mistake(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    promote_by_hand(cluster, "n1")
    await asyncio.sleep(30.0)
    kill(cluster, "n1")
    await asyncio.sleep(3.0)
    cluster.remove(pause)
    await _keeps(cluster, "n3")


async def switch_there_and_back(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    await _switch(cluster, "n3", "n1")
    cluster.remove(pause)
    await _keeps(cluster, "n1")


async def switch_there_back_and_there(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    await _switch(cluster, "n3", "n1")
    await _switch(cluster, "n1", "n3")
    cluster.remove(pause)
    await _keeps(cluster, "n3")


async def rival_is_demoted_right_after_the_pause(cluster: SimCluster) -> None:
    cluster.world.database.monitor_s = 15.0
    pause = await _pause(cluster)
    promote_by_hand(cluster, "n3")
    cluster.remove(pause)
    await reach(cluster, "PRR", "n1", within_s=5.0)


async def operator_chooses_between_two_new_primaries(cluster: SimCluster) -> None:
    pause = await _switch_to_n3(cluster)
    promote_by_hand(cluster, "n2")
    await asyncio.sleep(20.0)
    cluster.remove(pause)
    await until_told(cluster, "n2 and n3 are primaries")
    await stays(cluster, lambda: roles(cluster), "every role", 30.0)
    _demote(cluster, "n2")
    await _keeps(cluster, "n3")


async def admin_gives_up_a_new_primary_without_a_score(cluster: SimCluster) -> None:
    cluster.world.database.scores["n3"] = "-1000"
    pause = await _switch_to_n3(cluster)
    cluster.remove(pause)
    await until_told(cluster, "n3: its promotion score is -1000", within_s=90.0)
    _demote(cluster, "n3")
    await asyncio.sleep(5.0)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PRR", "n1")


async def both_of_two_primaries_are_stopped(cluster: SimCluster) -> None:
    """Each may have writes that the other lacks, so the later promotion proves nothing."""
    pause = await _switch_to_n3(cluster)
    promote_by_hand(cluster, "n1")
    await asyncio.sleep(30.0)
    for server in ("n1", "n3"):
        kill(cluster, server)
        await asyncio.sleep(3.0)
    cluster.remove(pause)
    await until_told(cluster, "n3: n1 was promoted by hand", within_s=120.0)
    expect("P" not in roles(cluster), f"no primary: {actions(cluster)}")
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await _keeps(cluster, "n3")


async def _two_primaries_after_a_reboot(cluster: SimCluster) -> str:
    pause = await _pause(cluster)
    await _reboot(cluster, "n2")
    await _switch(cluster, "n1", "n3")
    promote_by_hand(cluster, "n2")
    await asyncio.sleep(30.0)
    return pause


async def _operator_chooses_n2(cluster: SimCluster, pause: str) -> None:
    cluster.remove(pause)
    await until_told(cluster, "n2 and n3 are primaries")
    _demote(cluster, "n3")
    await _keeps(cluster, "n2")


async def second_new_primary_was_rebooted(cluster: SimCluster) -> None:
    await _operator_chooses_n2(cluster, await _two_primaries_after_a_reboot(cluster))


async def agent_of_a_rebooted_primary_hangs(cluster: SimCluster) -> None:
    pause = await _two_primaries_after_a_reboot(cluster)
    cluster.hang_agent("n2")
    await asyncio.sleep(40.0)
    cluster.unhang_agent("n2")
    await asyncio.sleep(20.0)
    await _operator_chooses_n2(cluster, pause)


async def agent_of_a_rebooted_primary_restarts(cluster: SimCluster) -> None:
    pause = await _two_primaries_after_a_reboot(cluster)
    cluster.world.database.unanswered.add("n2")
    cluster.crash_agent("n2")
    await asyncio.sleep(30.0)
    cluster.world.database.unanswered.clear()
    await asyncio.sleep(20.0)
    await _operator_chooses_n2(cluster, pause)


async def rebooted_primary_is_silent_after_a_pause(cluster: SimCluster) -> None:
    """An admin can promote another server only once this one is known to be off."""
    pause = await _pause(cluster)
    await _reboot(cluster, "n3")
    await _switch(cluster, "n1", "n3")
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.hang_agent("n3")
    await asyncio.sleep(30.0)
    cluster.remove(pause)
    await until_told(cluster, "n1: n3 was promoted by hand", within_s=90.0)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await stays(cluster, lambda: roles(cluster), "every role", 10.0)
    cluster.set_power("n3", False)
    await confirm_fence(cluster, "n3")
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PR-", "n1")


async def all_reboot_in_a_pause(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    for server in cluster.names:
        await _reboot(cluster, server)
    promote_by_hand(cluster, "n1")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await _keeps(cluster, "n1")


UNSEEN = "n3 may have been promoted by hand"


async def _switch_unseen(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    cluster.hang_agent("n3")
    await asyncio.sleep(30.0)
    await _switch(cluster, "n1", "n3")
    cluster.remove(pause)


async def switch_to_a_server_whose_agent_hangs(cluster: SimCluster) -> None:
    await _switch_unseen(cluster)
    await until_told(cluster, UNSEEN, within_s=10.0)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await stays(cluster, lambda: roles(cluster), "every role", 70.0)
    cluster.unhang_agent("n3")
    await _keeps(cluster, "n3")


async def agent_misses_a_whole_pause(cluster: SimCluster) -> None:
    """It still believes that its replica runs beside a primary."""
    await begin(cluster)
    await asyncio.sleep(10.0)
    cluster.hang_agent("n3")
    await asyncio.sleep(30.0)
    pause = await _pause_now(cluster)
    kill(cluster, "n1")
    promote_by_hand(cluster, "n3")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await until_told(cluster, UNSEEN)
    await _agent_returns(cluster)


async def _agent_returns(cluster: SimCluster) -> None:
    cluster.unhang_agent("n3")
    await _keeps(cluster, "n3")


async def new_agent_finds_an_unseen_switchover(cluster: SimCluster) -> None:
    await begin(cluster)
    await asyncio.sleep(10.0)
    cluster.hang_agent("n3")
    await asyncio.sleep(30.0)
    pause = await _pause_now(cluster)
    await _switch(cluster, "n1", "n3")
    cluster.remove(pause)
    await until_told(cluster, UNSEEN)
    cluster.crash_agent("n3")
    await _keeps(cluster, "n3")


async def agent_hangs_right_before_the_pause_ends(cluster: SimCluster) -> None:
    """Its session is still there, so only the promotion itself can wait."""
    pause = await _pause(cluster)
    cluster.hang_agent("n3")
    _demote(cluster, "n1")
    promote_by_hand(cluster, "n3")
    cluster.remove(pause)
    await stays(cluster, lambda: roles(cluster)[:2].count("P"), "no other primary", 40.0)
    await _agent_returns(cluster)


async def unseen_switchover_replaces_a_dead_owner(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    cluster.hang_agent("n3")
    cluster.set_power("n1", False)
    promote_by_hand(cluster, "n3")
    await asyncio.sleep(30.0)
    cluster.set_power("n1", True)
    cluster.remove(pause)
    await until_told(cluster, UNSEEN, within_s=120.0)
    await _agent_returns(cluster)


async def admin_gives_up_an_unseen_switchover(cluster: SimCluster) -> None:
    await _switch_unseen(cluster)
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.set_power("n3", False)
    await confirm_fence(cluster, "n3")
    await stays(cluster, lambda: roles(cluster), "every role", 30.0)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PR-", "n1")
    await succeed(cluster, OperationKind.MOVE, to="n2")


async def absent_agent_finds_a_replica(cluster: SimCluster) -> None:
    """The group returns to its owner, although another server has a higher score."""
    cluster.world.database.scores["n2"] = "5"
    pause = await _pause(cluster)
    cluster.world.database.scores["n2"] = "100"
    cluster.hang_agent("n3")
    kill(cluster, "n1")
    await asyncio.sleep(30.0)
    cluster.remove(pause)
    await until_told(cluster, UNSEEN)
    cluster.unhang_agent("n3")
    await reach(cluster, "PRR", "n1", within_s=60.0)


async def primary_outlasts_a_pause_beside_an_absent_agent(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    cluster.hang_agent("n3")
    await asyncio.sleep(30.0)
    cluster.remove(pause)
    await asyncio.sleep(5.0)
    await succeed(cluster, OperationKind.MOVE, to="n2")


async def new_primary_crashes_before_its_first_monitor(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    _demote(cluster, "n1")
    promote_by_hand(cluster, "n3")
    cluster.world.database.crashed.add("n3")
    kill(cluster, "n3")
    cluster.remove(pause)
    await until_told(cluster, "n3 was promoted by hand", within_s=90.0)
    expect("promote n1" not in actions(cluster), f"n1 lacks its writes: {actions(cluster)}")


async def drained_server_is_gone_for_good(cluster: SimCluster) -> None:
    await _drain_n3(cluster)
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.set_power("n3", False)
    await asyncio.sleep(20.0)
    await _stop_the_primary_in_a_pause(cluster)
    await until_told(cluster, UNSEEN)
    await confirm_fence(cluster, "n3")
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PR-", "n1")
    await _stop_the_primary_in_a_pause(cluster)
    await until_told(cluster, UNSEEN)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)  # no second fence
    await reach(cluster, "PR-", "n1")


async def _stop_the_primary_in_a_pause(cluster: SimCluster) -> None:
    pause = await _pause_now(cluster)
    kill(cluster, "n1")
    await asyncio.sleep(10.0)
    cluster.remove(pause)


async def unseen_server_is_taken_off_the_list(cluster: SimCluster) -> None:
    await _switch_unseen(cluster)
    change_group(cluster, "a", servers=["n1", "n2"])
    await stays(cluster, lambda: roles(cluster), "every role", 40.0)
    change_group(cluster, "a", servers=["n1", "n2", "n3"])
    cluster.unhang_agent("n3")
    await reach(cluster, "RRP", "n3", within_s=100.0)


async def unseen_primary_crashes_with_its_server(cluster: SimCluster) -> None:
    await _switch_unseen(cluster)
    cluster.world.database.crashed.add("n3")
    await _power_cycle(cluster, "n3")
    await until_told(cluster, "n3 has crashed as a primary", within_s=90.0)
    await stays(cluster, lambda: roles(cluster), "every role", 30.0)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PR-", "n1")


async def owner_crashes_with_its_server_in_a_pause(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    cluster.world.database.crashed.add("n1")
    await _power_cycle(cluster, "n1")
    await asyncio.sleep(30.0)
    cluster.remove(pause)
    await reach(cluster, "-PR", "n2", within_s=90.0)


async def _power_cycle(cluster: SimCluster, server: str) -> None:
    cluster.set_power(server, False)
    await asyncio.sleep(5.0)
    cluster.set_power(server, True)


async def monitor_gives_no_answer_after_a_pause(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.world.database.unanswered.add("n3")
    await _stop_the_primary_in_a_pause(cluster)
    await until_told(cluster, "n3 to check its instance")
    await stays(cluster, lambda: cluster.owner("a"), "the owner", 90.0)
    cluster.world.database.unanswered.clear()
    await reach(cluster, "PRR", "n1")


async def _drain_n3(cluster: SimCluster) -> None:
    await begin(cluster)
    await succeed(cluster, OperationKind.DRAIN, "server/n3")


async def _switch_to_a_server_that_was_fenced_before(cluster: SimCluster, pause: str = "") -> None:
    await succeed(cluster, OperationKind.FENCE, "server/n3")
    await asyncio.sleep(60.0)  # it is switched on, and rejoins
    cluster.hang_agent("n3")
    await asyncio.sleep(30.0)
    cluster.kill_pulse("n3", 1e5)
    await asyncio.sleep(15.0)
    pause = pause or await _pause_now(cluster)
    _start(cluster, "n3")
    await _switch(cluster, "n1", "n3")
    cluster.remove(pause)
    await until_told(cluster, UNSEEN)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await stays(cluster, lambda: roles(cluster), "every role", 20.0)


async def fence_before_a_pause_is_outdated(cluster: SimCluster) -> None:
    await _drain_n3(cluster)
    await _switch_to_a_server_that_was_fenced_before(cluster)


async def fence_in_a_pause_is_outdated(cluster: SimCluster) -> None:
    await _drain_n3(cluster)
    await _switch_to_a_server_that_was_fenced_before(cluster, await _pause_now(cluster))


async def crashed_primary_is_drained_and_gone(cluster: SimCluster) -> None:
    await _switch_unseen(cluster)
    cluster.world.database.crashed.add("n3")
    await _power_cycle(cluster, "n3")
    await until_told(cluster, "n3 has crashed as a primary", within_s=90.0)
    await succeed(cluster, OperationKind.DRAIN, "server/n3")
    boot_id, cluster.world.hosts["n3"].bmc = cluster.world.hosts["n3"].boot_id, "dead"
    cluster.set_power("n3", False)
    await asyncio.sleep(15.0)
    await ask(cluster, OperationKind.CONFIRM_FENCE, "server/n3", boot_id=boot_id)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PR-", "n1")


async def _fence_by_hand(cluster: SimCluster, server: str) -> None:
    cluster.world.hosts[server].bmc = "dead"
    cluster.set_power(server, False)
    await confirm_fence(cluster, server)


def _boot_without_an_agent(cluster: SimCluster, server: str) -> None:
    cluster.boot_without_an_agent(server)
    _start(cluster, server)


async def fenced_server_is_promoted_without_its_agent(cluster: SimCluster) -> None:
    await begin(cluster)
    await _fence_by_hand(cluster, "n3")
    pause = await _pause_now(cluster)
    _boot_without_an_agent(cluster, "n3")
    await _switch(cluster, "n1", "n3")
    cluster.remove(pause)
    await until_told(cluster, "n3 is still off")
    await stays(cluster, lambda: roles(cluster), "every role", 70.0)


async def fenced_owner_is_promoted_without_its_agent(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    await _fence_by_hand(cluster, "n1")
    _boot_without_an_agent(cluster, "n1")
    promote_by_hand(cluster, "n1")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await until_told(cluster, "n1 is still off")
    await stays(cluster, lambda: roles(cluster), "every role", 70.0)


async def owner_is_fenced_in_a_pause_and_stays_off(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    await _fence_by_hand(cluster, "n1")
    await asyncio.sleep(3.0)
    cluster.remove(pause)
    await until_told(cluster, "n1 is still off")
    cluster.operate(OperationKind.START, "group/a", "n2", accepts_data_loss=True)
    await reach(cluster, "-PR", "n2")
    await succeed(cluster, OperationKind.MOVE, to="n3")


async def owner_is_fenced_in_a_pause_and_returns(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    await _fence_by_hand(cluster, "n1")
    await asyncio.sleep(3.0)
    cluster.remove(pause)
    await until_told(cluster, "n1 is still off")
    cluster.set_power("n1", True)
    await reach(cluster, "PRR", "n1", within_s=120.0)


async def primary_outlasts_a_pause_beside_a_fenced_server(cluster: SimCluster) -> None:
    await begin(cluster)
    await _fence_by_hand(cluster, "n3")
    cluster.remove(await _pause_now(cluster))
    await asyncio.sleep(5.0)
    await succeed(cluster, OperationKind.MOVE, to="n2")


async def owner_is_promoted_again_before_its_deadline(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(3.0)
    _boot_without_an_agent(cluster, "n1")
    promote_by_hand(cluster, "n1")
    await asyncio.sleep(5.0)
    cluster.remove(pause)
    await stays(cluster, lambda: roles(cluster), "every role", 90.0)
    await until_told(cluster, "n1 may have been promoted by hand")


async def pause_ends_before_its_dead_coordinator_is_replaced(cluster: SimCluster) -> None:
    await begin(cluster)
    if (holder := cluster.coordinator() or "") != "n1":
        await succeed(cluster, OperationKind.MOVE, to=holder)
    pause = await _pause_now(cluster)
    cluster.world.hosts[holder].bmc = "dead"
    cluster.set_power(holder, False)
    await until(cluster, cluster.world.paths.has_leader, "the store has a leader")
    await asyncio.sleep(0.4)
    _boot_without_an_agent(cluster, holder)
    promote_by_hand(cluster, holder)
    cluster.remove(pause)
    await stays(cluster, lambda: roles(cluster), "every role", 90.0)


async def lagging_agent_marks_nobody_after_a_pause(cluster: SimCluster) -> None:
    pause = await _pause(cluster)
    lagging = "n2" if cluster.coordinator() == "n3" else "n3"
    cluster.world.lag[lagging] = 3.0
    cluster.remove(pause)
    await asyncio.sleep(1.0)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(11.0)
    del cluster.world.lag[lagging]
    await until(cluster, lambda: "P" in roles(cluster), "another primary")


WATCHED = replace(ROLES, promises=True, watchdog_s=10.0)
STORIES = (
    (lagging_agent_marks_nobody_after_a_pause, WATCHED),
    (pause_ends_before_its_dead_coordinator_is_replaced, WATCHED),
    (owner_is_promoted_again_before_its_deadline, WATCHED),
    (fenced_server_is_promoted_without_its_agent, ROLES),
    (fenced_owner_is_promoted_without_its_agent, ROLES),
    (owner_is_fenced_in_a_pause_and_stays_off, ELECTING),
    (owner_is_fenced_in_a_pause_and_returns, ROLES),
    (primary_outlasts_a_pause_beside_a_fenced_server, ROLES),
    (fence_before_a_pause_is_outdated, ROLES),
    (fence_in_a_pause_is_outdated, ROLES),
    (crashed_primary_is_drained_and_gone, ROLES),
    (drained_server_is_gone_for_good, ROLES),
    (unseen_server_is_taken_off_the_list, ROLES),
    (unseen_primary_crashes_with_its_server, ROLES),
    (owner_crashes_with_its_server_in_a_pause, ROLES),
    (monitor_gives_no_answer_after_a_pause, ROLES),
    (switch_to_a_server_whose_agent_hangs, ROLES),
    (agent_misses_a_whole_pause, ROLES),
    (new_agent_finds_an_unseen_switchover, ROLES),
    (agent_hangs_right_before_the_pause_ends, ROLES),
    (unseen_switchover_replaces_a_dead_owner, ELECTING),
    (admin_gives_up_an_unseen_switchover, ROLES),
    (absent_agent_finds_a_replica, ROLES),
    (primary_outlasts_a_pause_beside_an_absent_agent, ROLES),
    (new_primary_crashes_before_its_first_monitor, ROLES),
    (agent_of_a_rebooted_primary_hangs, ROLES),
    (agent_of_a_rebooted_primary_restarts, ROLES),
    (rebooted_primary_is_silent_after_a_pause, ROLES),
    (both_of_two_primaries_are_stopped, ROLES),
    (second_new_primary_was_rebooted, ROLES),
    (all_reboot_in_a_pause, ELECTING),
    (switch_back_ends_the_mark, ROLES),
    (dead_owner_takes_no_mark_away, ROLES),
    (diverged_server_is_no_switchover, ROLES),
    (last_of_two_switchovers_counts, ROLES),
    (new_primary_is_silent_after_a_pause, ROLES),
    (new_primary_dies_in_a_pause, ELECTING),
    (admin_gives_up_the_new_primary, ROLES),
    (owner_is_not_fenced_yet_at_the_resume, ELECTING),
    (agent_restarts_around_a_switchover, ROLES),
    (pause_expires_right_after_a_switchover, ROLES),
    (rival_in_a_pause_does_not_win_by_a_crash, ROLES),
    (switchover_in_a_pause_is_kept, ROLES),
    (primary_is_stopped_and_replaced_in_a_pause, ELECTING),
    (lost_primary_is_replaced_in_a_pause, ELECTING),
    (switch_back_after_a_reboot, ROLES),
    (switch_to_a_rebooted_replica, ROLES),
    (old_primary_is_started_by_mistake, ROLES),
    (switch_there_and_back, ROLES),
    (switch_there_back_and_there, ROLES),
    (rival_is_demoted_right_after_the_pause, ROLES),
    (operator_chooses_between_two_new_primaries, ROLES),
    (admin_gives_up_a_new_primary_without_a_score, ROLES),
)
