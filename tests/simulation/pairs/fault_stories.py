"""One story for each kind of fault that a pair can have, and for who wins a partition."""

import asyncio
from dataclasses import replace

from reconciler.decide.pair.files import Condition, RequestKind
from reconciler.decide.records import Cordon, OperationKind, OperationPhase
from reconciler.loops.pair import BOOT_PATIENCE_S
from tests.simulation.guards.stories import HEARTBEATS
from tests.simulation.pairs.setup import (
    PAIR,
    at_step,
    both_armed,
    condition,
    count,
    has_the_store,
    holds,
    nobody_is_fenced,
    plug_in,
    protected,
    pull_plug,
    request,
    runs_all,
    trap_sprung,
    waits,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.pair.faults import cut_both_ways, kill_member, pair_of, set_member
from tests.support.simulator.pair.raft import CLIENTS, RAFT
from tests.support.simulator.play import Story, never, until
from tests.support.simulator.scenarios import ask, expect, isolate, ownership, rejoin, runs_on
from tests.support.simulator.variants import Variant


def _expect_undisturbed(cluster: SimCluster, server: str, resource: str = "a-0") -> None:
    for what in ("down", "still"):
        found = count(cluster, f"{what} server={server} resource={resource}")
        expect(not found, f"{resource} serves on {server} all the time")


async def _is(cluster: SimCluster, server: str, wanted: Condition) -> None:
    await until(cluster, lambda: condition(cluster, server) is wanted, f"{server} is {wanted}")


async def owner_dies_and_returns(cluster: SimCluster) -> None:
    """Its device reads *off*, so the survivor does not wait for `stallTolerance`."""
    await both_armed(cluster)
    cluster.set_power("n1", False)
    await runs_all(cluster, "n2", within_s=3.5)
    expect(holds(cluster, "n2") and ownership(cluster).proof == "fenced", "a fence is the proof")
    await protected(cluster)
    expect(count(cluster, "n2 spare_vote_retired") == 1, "the spare is retired")
    expect(not count(cluster, "pair_blocked"), "nobody is asked to act")


async def holder_is_not_heard(cluster: SimCluster) -> None:
    """The returning server first waits quietly for heartbeats, and then asks for help."""
    await both_armed(cluster)
    cluster.set_power("n1", False)
    await runs_all(cluster, "n2")
    cut_both_ways(cluster, HEARTBEATS, 30.0)
    await until(cluster, lambda: count(cluster, "n1 pair_blocked") > 0, "n1 asks for help", 25.0)
    await protected(cluster)


async def owner_hangs(cluster: SimCluster) -> None:
    await both_armed(cluster)
    cluster.freeze("n1")
    await runs_all(cluster, "n2", within_s=8.0)
    await protected(cluster)


async def owner_stalls(cluster: SimCluster) -> None:
    await both_armed(cluster)
    cluster.freeze("n1")
    await nobody_is_fenced(cluster, 3.0)
    cluster.unfreeze("n1")
    await nobody_is_fenced(cluster, 10.0)
    await protected(cluster)
    expect(ownership(cluster).epoch == 1, "a stays")


async def standby_dies(cluster: SimCluster) -> None:
    await both_armed(cluster, all_on="n1")
    cluster.freeze("n2")
    await has_the_store(cluster, "n1")
    await protected(cluster)
    _expect_undisturbed(cluster, "n1")


async def _wins_a_partition(cluster: SimCluster, winner: str) -> None:
    """The loser boots unarmed, so there is no second fence."""
    loser = pair_of(cluster).other(winner)
    isolate(cluster, winner)
    await has_the_store(cluster, winner)
    await runs_all(cluster, winner)
    await nobody_is_fenced(cluster, BOOT_PATIENCE_S + 10.0)
    boots = {name: host.boot for name, host in cluster.world.hosts.items()}
    expect(boots == {winner: 1, loser: 2}, f"only {loser} was fenced, once: {boots}")
    rejoin(cluster, winner)


async def all_links_are_cut(cluster: SimCluster) -> None:
    await both_armed(cluster)
    await _wins_a_partition(cluster, "n1")
    await protected(cluster)
    _expect_undisturbed(cluster, "n1")
    expect(not count(cluster, "n1 pair_blocked"), "the winner needs no help")
    expect(count(cluster, "n2 pair_blocked") == 1, "the loser says why it waits")
    expect(count(cluster, "Only if n1 is powered off") == 1, "it warns that n1 may be running")


async def more_groups_win(cluster: SimCluster) -> None:
    await both_armed(cluster, all_on="n2")
    await _wins_a_partition(cluster, "n2")


async def reaching_a_target_wins_over_groups(cluster: SimCluster) -> None:
    await both_armed(cluster, all_on="n1")
    pair_of(cluster).sides["n1"].reaches_targets = False
    await _wins_a_partition(cluster, "n2")


async def a_working_member_wins_over_targets(cluster: SimCluster) -> None:
    await both_armed(cluster, all_on="n1")
    pair_of(cluster).sides["n2"].reaches_targets = False
    kill_member(cluster, "n1", 0.5)  # from then on it only listens
    await _wins_a_partition(cluster, "n2")


async def devices_return_during_a_partition(cluster: SimCluster) -> None:
    """Both have been trying for a while, and still only one is switched off."""
    await both_armed(cluster)
    for host in cluster.world.hosts.values():
        host.bmc = "dead"
    isolate(cluster, "n1")
    await nobody_is_fenced(cluster, 10.0)
    for host in cluster.world.hosts.values():
        host.bmc = "ok"
    await until(cluster, lambda: holds(cluster, "n1") or holds(cluster, "n2"), "one wins")
    await nobody_is_fenced(cluster, 10.0)
    expect(count(cluster, "power_command") == 1, "one fence")


async def both_shots_land(cluster: SimCluster) -> None:
    await both_armed(cluster)
    hosts = cluster.world.hosts.values()
    for host in hosts:
        host.bmc = "minutes"
    isolate(cluster, "n1")
    await until(cluster, lambda: count(cluster, "power_command") == 2, "both shoot")
    for host in hosts:
        host.bmc = "dead"
    await until(cluster, lambda: not any(host.powered for host in hosts), "both are off")
    rejoin(cluster, "n1")
    for name in cluster.names:
        plug_in(cluster, name)
    await protected(cluster)


async def _moves_only_the_vote(cluster: SimCluster, to: str) -> None:
    await has_the_store(cluster, to, within_s=8.0)
    await nobody_is_fenced(cluster, 40.0)
    expect(not count(cluster, "power_command"), "nobody was fenced")
    _expect_undisturbed(cluster, "n1")
    _expect_undisturbed(cluster, "n2", "b-0")


async def one_member_dies(cluster: SimCluster) -> None:
    """The sick server yields, although it is the first."""
    await both_armed(cluster)
    kill_member(cluster, "n1")
    await _moves_only_the_vote(cluster, "n2")
    set_member(cluster, "n1", True)
    await protected(cluster)


async def agent_restarts_without_the_store(cluster: SimCluster) -> None:
    """The new agent has never read the store. It still gets the vote of its sick peer."""
    await both_armed(cluster)
    kill_member(cluster, "n1")
    cluster.crash_agent("n2")
    await has_the_store(cluster, "n2", within_s=25.0)
    expect(not count(cluster, "power_command"), "nobody was fenced")


async def agent_restarts_while_its_peer_hangs(cluster: SimCluster) -> None:
    """The new agent fences by the orders that its predecessor has saved."""
    await both_armed(cluster)
    cluster.freeze("n1")
    cluster.crash_agent("n2")
    await runs_all(cluster, "n2")
    _expect_undisturbed(cluster, "n2", "b-0")


async def daemon_restarts_while_its_peer_hangs(cluster: SimCluster) -> None:
    """The new heartbeat daemon has never heard the peer."""
    await both_armed(cluster)
    cluster.freeze("n1")
    cluster.kill_pulse("n2", 1.0)
    await runs_all(cluster, "n2")


async def own_member_restarts_while_its_peer_dies(cluster: SimCluster) -> None:
    """A member that has started without a quorum only listens, which is enough for a take."""
    await both_armed(cluster)
    kill_member(cluster, "n2", 2.0)
    cluster.set_power("n1", False)
    await runs_all(cluster, "n2", within_s=20.0)


async def member_of_the_holder_dies(cluster: SimCluster) -> None:
    """The spare gives only its own server a quorum, so the store waits for that member."""
    await both_armed(cluster)
    kill_member(cluster, "n2")
    await has_the_store(cluster, "n1")
    kill_member(cluster, "n1", 30.0)
    set_member(cluster, "n2", True)
    await until(cluster, lambda: count(cluster, "n1 pair_blocked") > 0, "n1 asks for help", 20.0)
    await protected(cluster)
    expect(not count(cluster, "power_command"), "nobody was fenced")


async def network_of_the_store_fails(cluster: SimCluster) -> None:
    await both_armed(cluster)
    cut_both_ways(cluster, (RAFT, CLIENTS), 50.0)
    await _moves_only_the_vote(cluster, "n1")
    await protected(cluster)


async def heard_beside_the_networks(cluster: SimCluster) -> None:
    """Heartbeats on a disk or a serial line prevent a fence, and carry the yield."""
    await both_armed(cluster)
    isolate(cluster, "n1")
    await _moves_only_the_vote(cluster, "n1")
    rejoin(cluster, "n1")
    await protected(cluster)


async def planned_reboot(cluster: SimCluster) -> None:
    await both_armed(cluster)
    cordon = Cordon(server="n1", boot_id=cluster.world.hosts["n1"].boot_id)
    cluster.store(cluster.keys.cordon("n1"), cordon.to_bytes())
    await runs_all(cluster, "n2")
    await has_the_store(cluster, "n2")
    cluster.set_power("n1", False)
    await never(cluster, lambda: not cluster.world.paths.has_leader(), "the store is away", 3.0)
    cluster.set_power("n1", True)
    await protected(cluster)
    expect(not count(cluster, "power_command"), "nobody was fenced")


async def operator_fences_a_healthy_server(cluster: SimCluster) -> None:
    """It yields first, so the store stays."""
    await both_armed(cluster)
    done = await ask(cluster, OperationKind.FENCE, "server/n1")
    expect(done.phase is OperationPhase.DONE, "the fence succeeds")
    expect(not count(cluster, "store_leader_lost"), "the store kept its leader")
    await protected(cluster)


async def one_boots_alone_and_then_both(cluster: SimCluster) -> None:
    """It cannot know whether it is stale, although its peer's device reads *off*."""
    await both_armed(cluster)
    for name in cluster.names:
        cluster.set_power(name, False)
    cluster.set_power("n1", True)
    await waits(cluster, "n1", 25.0)
    expect(not count(cluster, "pair_blocked"), "its peer may still be booting")
    await waits(cluster, "n1", 60.0)
    expect(count(cluster, "n1 pair_blocked") == 1, "it asks for help, once")
    expect(count(cluster, "store recover --lost n2") == 1, "it names the way out")
    expect(not count(cluster, "fence_requested"), "it fences nobody")
    cluster.set_power("n2", True)
    await protected(cluster)
    expect(not count(cluster, "spare_started"), "both members are an ordinary majority")
    await never(cluster, lambda: count(cluster, "n2 pair_blocked") > 0, "an alert", BOOT_PATIENCE_S)


async def holder_boots_without_its_member(cluster: SimCluster) -> None:
    await both_armed(cluster)
    cluster.set_power("n2", False)
    await runs_all(cluster, "n1")
    pull_plug(cluster, "n2")
    cluster.set_power("n1", False)
    kill_member(cluster, "n1", 50.0)
    cluster.set_power("n1", True)
    await until(cluster, lambda: count(cluster, "n1 pair_blocked") > 0, "n1 asks for help", 45.0)
    expect(count(cluster, "systemctl status clusterctl-etcd") == 1, "it names its own units")
    expect(not count(cluster, "store recover"), "it is not told to give up data")
    await runs_all(cluster, "n1", within_s=60.0)


async def holder_boots_alone(cluster: SimCluster) -> None:
    await both_armed(cluster)
    isolate(cluster, "n1")
    await runs_all(cluster, "n1")
    pull_plug(cluster, "n2")
    cluster.set_power("n1", False)
    cluster.set_power("n1", True)
    await runs_all(cluster, "n1", within_s=40.0)
    expect(not count(cluster, "pair_blocked"), "nobody is asked to act")


async def plug_of_the_owner_is_pulled(cluster: SimCluster) -> None:
    await both_armed(cluster)
    pull_plug(cluster, "n1")
    await waits(cluster, "n2", 20.0)
    await _is(cluster, "n2", Condition.FENCE_FAILED)
    request(cluster, "n2", RequestKind.CONFIRM)
    await runs_all(cluster, "n2")
    expect(ownership(cluster).proof == "confirmed", "a person gave the proof")


async def plug_of_the_standby_is_pulled(cluster: SimCluster) -> None:
    """Groups run on, but the store waits for a person."""
    await both_armed(cluster, all_on="n1")
    pull_plug(cluster, "n2")
    await waits(cluster, "n1", 30.0)
    request(cluster, "n1", RequestKind.CONFIRM)
    await has_the_store(cluster, "n1")
    _expect_undisturbed(cluster, "n1")


async def peer_returns_by_itself(cluster: SimCluster) -> None:
    """Nobody is told to fence a server whose member is only starting."""
    await both_armed(cluster, all_on="n1")
    pull_plug(cluster, "n2")
    await waits(cluster, "n1", 20.0)
    kill_member(cluster, "n2", 3.0)
    cluster.set_power("n2", True)
    await protected(cluster)
    expect(not count(cluster, "next_command=clusterctl fence n"), "no advice to fence")


async def state_directory_is_full(cluster: SimCluster) -> None:
    """The survivor keeps its proof, and takes the vote as soon as it can write the file."""
    await both_armed(cluster)
    disk = cluster.world.hosts["n2"].disk
    disk["full"] = True
    cluster.set_power("n1", False)
    await until(cluster, lambda: count(cluster, "n2 pair_step_failed") > 0, "n2 reports it")
    disk["full"] = False
    await runs_all(cluster, "n2")
    await protected(cluster)


async def run_directory_is_full(cluster: SimCluster) -> None:
    """A take needs no space in /run."""
    await both_armed(cluster)
    side = pair_of(cluster).sides["n2"]
    side.run_is_full = True
    cluster.set_power("n1", False)
    await runs_all(cluster, "n2")
    await nobody_is_fenced(cluster, 15.0)
    side.run_is_full = False
    await protected(cluster)


async def device_lies_about_an_owner_that_serves(cluster: SimCluster) -> None:
    """Its addresses still answer, so *off* is no proof."""
    await both_armed(cluster)
    cluster.world.hosts["n1"].bmc, cluster.world.hosts["n2"].bmc = "says-off", "dead"
    cut_both_ways(cluster, (*HEARTBEATS, RAFT, CLIENTS))
    await waits(cluster, "n2", 20.0)
    expect(count(cluster, "n2 fence_executed") > 0, "n2 has tried")


async def pill_is_the_proof(cluster: SimCluster) -> None:
    await both_armed(cluster)
    pull_plug(cluster, "n1")
    await runs_all(cluster, "n2", within_s=40.0)
    expect(count(cluster, "pill_written server=n1") == 1, "by a pill")
    plug_in(cluster, "n1")
    await protected(cluster)


async def holder_dies_before_it_vouches(cluster: SimCluster) -> None:
    await both_armed(cluster)
    at_step(cluster, "n1", "flushed holder removal", lambda: cluster.set_power("n1", False))
    cluster.set_power("n2", False)
    await trap_sprung(cluster, "n1")
    await waits(cluster, "n2")
    await _is(cluster, "n2", Condition.NOT_CURRENT)
    cluster.set_power("n1", True)
    await protected(cluster)


async def both_are_confirmed_off(cluster: SimCluster) -> None:
    """A false proof is not covered. Two holders that hear each other stop all groups."""
    await both_armed(cluster)
    cluster.world.excuse("one_holder", "proof_before_takeover", "no_double_active", "serves_once")
    for host in cluster.world.hosts.values():
        host.bmc = "dead"
    isolate(cluster, "n1")
    for name in cluster.names:
        await _is(cluster, name, Condition.FENCE_FAILED)
    for name in cluster.names:
        request(cluster, name, RequestKind.CONFIRM)
    await until(cluster, lambda: holds(cluster, "n1") and holds(cluster, "n2"), "both take")
    rejoin(cluster, "n1")
    for name in cluster.names:
        await _is(cluster, name, Condition.FORKED)
    hosts = cluster.world.hosts.values()
    await until(cluster, lambda: not any(host.active for host in hosts), "all groups stop", 5.0)
    await never(cluster, lambda: any(host.active for host in hosts), "a group runs", 25.0)


async def fork_is_found_during_a_stop(cluster: SimCluster) -> None:
    """A holder boots, begins to stop what its last boot owned, and then misses its record."""
    await both_armed(cluster)
    isolate(cluster, "n1")
    await runs_all(cluster, "n1")
    await asyncio.sleep(1.0)
    cluster.remove(cluster.keys.vote("n1"))
    cluster.set_power("n1", False)
    cluster.set_power("n1", True)
    await _is(cluster, "n1", Condition.FORKED)
    await asyncio.sleep(3.0)
    expect(count(cluster, "group_stopped") < 10, "the groups are not stopped again and again")


async def spares_are_filled(cluster: SimCluster) -> None:
    """A new pair hands the vote over once in each direction."""
    await both_armed(cluster)
    expect(count(cluster, "spare_vote_taken") == 2, "each server has run the spare once")
    expect(not count(cluster, "power_command") and runs_on(cluster, "n1"), "nothing else happened")


TARGETS = replace(PAIR, targets=True)
STORIES: tuple[tuple[Story, Variant], ...] = (
    (owner_dies_and_returns, PAIR),
    (holder_is_not_heard, PAIR),
    (owner_hangs, PAIR),
    (owner_stalls, PAIR),
    (standby_dies, PAIR),
    (all_links_are_cut, PAIR),
    (more_groups_win, PAIR),
    (reaching_a_target_wins_over_groups, TARGETS),
    (a_working_member_wins_over_targets, TARGETS),
    (devices_return_during_a_partition, PAIR),
    (both_shots_land, PAIR),
    (one_member_dies, PAIR),
    (agent_restarts_without_the_store, PAIR),
    (agent_restarts_while_its_peer_hangs, PAIR),
    (daemon_restarts_while_its_peer_hangs, PAIR),
    (own_member_restarts_while_its_peer_dies, PAIR),
    (member_of_the_holder_dies, PAIR),
    (network_of_the_store_fails, PAIR),
    (heard_beside_the_networks, replace(PAIR, disk=True)),
    (heard_beside_the_networks, replace(PAIR, serial=True)),
    (planned_reboot, PAIR),
    (operator_fences_a_healthy_server, PAIR),
    (one_boots_alone_and_then_both, PAIR),
    (holder_boots_without_its_member, PAIR),
    (holder_boots_alone, PAIR),
    (plug_of_the_owner_is_pulled, PAIR),
    (plug_of_the_standby_is_pulled, PAIR),
    (peer_returns_by_itself, PAIR),
    (pill_is_the_proof, replace(PAIR, disk=True, mailbox_s=1.0, watchdog_s=1.0)),
    (state_directory_is_full, PAIR),
    (run_directory_is_full, PAIR),
    (device_lies_about_an_owner_that_serves, PAIR),
    (holder_dies_before_it_vouches, PAIR),
    (both_are_confirmed_off, PAIR),
    (fork_is_found_during_a_stop, PAIR),
    (spares_are_filled, replace(PAIR, unfilled=True)),
)
