"""Everyday situations of two servers. docs/evidence/situations.md names their sources."""

import asyncio

import pytest

from tests.simulation.pairs.setup import (
    PAIR,
    both_armed,
    count,
    nobody_is_fenced,
    plug_in,
    protected,
    pull_plug,
    runs_all,
    shut_down,
    waits,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.pair.faults import pair_of
from tests.support.simulator.play import Story, never, play, until
from tests.support.simulator.scenarios import expect, isolate, rejoin

pytestmark = pytest.mark.long

DAY_S = 86_400.0


def holds(story: Story) -> None:
    outcome = play(1, story, 2, PAIR)
    assert outcome.violation is None, "\n".join((*outcome.trace[-60:], outcome.violation or ""))


def expect_no_harm(cluster: SimCluster) -> None:
    expect(not count(cluster, "power_command") + count(cluster, " reset "), "no fence or reset")
    expect(not count(cluster, " down "), "no resource was stopped")


@pytest.mark.parametrize("after_s", [0.0, 2.0, 8.0])
def test_the_second_reboot_follows_the_first_at_once(after_s: float) -> None:
    """A script goes on when the first server answers, not when the pair is protected."""

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        await shut_down(cluster, "n1")
        await asyncio.sleep(20.0)
        cluster.set_power("n1", True)
        await until(cluster, lambda: cluster.world.hosts["n1"].booted, "n1 has booted")
        await asyncio.sleep(after_s)
        await shut_down(cluster, "n2")
        await asyncio.sleep(20.0)
        cluster.set_power("n2", True)
        await protected(cluster)
        expect(not count(cluster, "power_command"), "nobody was fenced")

    holds(story)


@pytest.mark.parametrize("late", ["n1", "n2"])
def test_both_are_rebooted_at_once(late: str) -> None:
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        await asyncio.gather(*(shut_down(cluster, name) for name in cluster.names))
        expect(not count(cluster, "by=power"), "all groups have stopped in order")
        cluster.set_power(pair_of(cluster).other(late), True)
        await asyncio.sleep(15.0)
        cluster.set_power(late, True)
        await protected(cluster)
        expect(not count(cluster, "power_command"), "nobody was fenced")

    holds(story)


@pytest.mark.parametrize("step_s", [-DAY_S, DAY_S])
def test_the_time_of_day_steps(step_s: float) -> None:
    """Nothing happens, and the failover that follows is not delayed."""

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        clock = cluster.world.hosts["n2"].clock
        wall = clock.wall
        clock.wall = lambda: wall() + step_s  # type: ignore[method-assign]
        await nobody_is_fenced(cluster, 20.0)
        expect_no_harm(cluster)
        cluster.freeze("n1")
        await runs_all(cluster, "n2", within_s=8.0)
        await protected(cluster)

    holds(story)


@pytest.mark.parametrize("gap_s", [0.5, 5.0])
def test_a_backup_stalls_each_server_in_turn(gap_s: float) -> None:
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        for name in cluster.names * 3:
            cluster.freeze(name)
            await asyncio.sleep(2.0)
            cluster.unfreeze(name)
            await asyncio.sleep(gap_s)
        await nobody_is_fenced(cluster, 15.0)
        await protected(cluster)
        expect_no_harm(cluster)

    holds(story)


@pytest.mark.parametrize("up_s", [1.0, 5.0])
def test_the_links_flap(up_s: float) -> None:
    """Each gap is shorter than `stallTolerance`, but their sum is longer than `deadMan`."""

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        for _ in range(8):
            isolate(cluster, "n1")
            await asyncio.sleep(2.0)
            rejoin(cluster, "n1")
            await asyncio.sleep(up_s)
        await nobody_is_fenced(cluster, 15.0)
        await protected(cluster)
        expect_no_harm(cluster)

    holds(story)


@pytest.mark.parametrize("owner", ["n1", "n2"])
def test_the_cluster_daemons_are_killed_on_the_owner(owner: str) -> None:
    """Its resources keep running, so the peer must not start them."""

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        cluster.crash_agent(owner)
        cluster.kill_pulse(owner, 2.0)
        await nobody_is_fenced(cluster, 30.0)
        expect(not count(cluster, " still "), "no resource was frozen")
        await protected(cluster)
        expect_no_harm(cluster)

    holds(story)


def test_the_server_with_old_data_returns_alone() -> None:
    """tests/clusterctl/cli/test_pair_without_quorum.py checks what `status` says meanwhile."""

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        await shut_down(cluster, "n1")
        await runs_all(cluster, "n2")
        await asyncio.sleep(20.0)
        pull_plug(cluster, "n2")
        cluster.set_power("n1", True)
        await waits(cluster, "n1", 30.0)
        await never(cluster, lambda: bool(cluster.world.hosts["n1"].active), "a start", 60.0)
        expect(not count(cluster, "fence_requested"), "it fences nobody")
        expect(count(cluster, "n1 pair_blocked") == 1, "it logs once why it waits")
        plug_in(cluster, "n2")
        await protected(cluster)

    holds(story)
