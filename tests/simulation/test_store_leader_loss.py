"""The store's leader is fenced when its server is gone, and at no other time."""

import asyncio

import pytest

from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import Story, play, until
from tests.support.simulator.scenarios import all_up, converged, expect, isolate, ownership, rejoin


async def head(cluster: SimCluster) -> str:
    """Start all, and return the coordinator, which leads the store too."""
    await all_up(cluster)
    server = cluster.coordinator() or ""
    cluster.world.paths.lead_with(server)
    return server


async def leader_and_coordinator_die(cluster: SimCluster) -> None:
    cluster.set_power(await head(cluster), False)
    await until(cluster, cluster.world.paths.has_leader, "a leader")
    await until(cluster, lambda: converged(cluster), "all runs again")


async def leader_is_cut_off_alive(cluster: SimCluster) -> None:
    await all_up(cluster)
    cluster.world.paths.lead_with("n1")
    isolate(cluster, "n1")
    await until(cluster, lambda: ownership(cluster).owner != "n1", "a is taken over")
    expect(ownership(cluster).proof == "fenced", "the proof is the fence")
    rejoin(cluster, "n1")
    await until(cluster, lambda: converged(cluster), "all runs once")


async def leader_loses_only_its_pulse(cluster: SimCluster) -> None:
    cluster.kill_pulse(await head(cluster), 1.0)
    await asyncio.sleep(2.0)


async def leader_is_heard_by_one_server(cluster: SimCluster) -> None:
    coordinator = await head(cluster)
    leader = next(name for name in cluster.names if name != coordinator)
    cluster.world.paths.lead_with(leader)
    for network in cluster.paths():
        cluster.cut(leader, coordinator, network)
    await asyncio.sleep(2.0)


async def leader_stands_still_for_three_heartbeats(cluster: SimCluster) -> None:
    server = await head(cluster)
    cluster.freeze(server)
    await asyncio.sleep(0.13)
    cluster.unfreeze(server)
    await asyncio.sleep(3.0)


@pytest.mark.parametrize(
    ("story", "is_gone"),
    [
        (leader_and_coordinator_die, True),
        (leader_is_cut_off_alive, True),
        (leader_loses_only_its_pulse, False),
        (leader_is_heard_by_one_server, False),
        (leader_stands_still_for_three_heartbeats, False),
    ],
)
def test_only_a_leader_that_is_gone_is_fenced(story: Story, is_gone: bool) -> None:
    outcome = play(1, story)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
    assert outcome.happened("server_suspected")
    assert outcome.happened("fence_requested") is is_gone
