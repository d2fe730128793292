"""Stories of a dead switch: the store is away until its members have changed networks."""

import asyncio
from itertools import combinations

from tests.simulation.guards.alone_stories import expect_no_restart
from tests.simulation.guards.stories import HEARTBEATS, cut_between, happened, others
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import all_up, expect

GAP_S = 8.0


async def _settled(cluster: SimCluster) -> int:
    await all_up(cluster)
    await asyncio.sleep(3.0)
    return len(cluster.world.trace)


def _store_goes(cluster: SimCluster, for_s: float) -> None:
    cluster.world.store_stall_until = cluster.loop.now + for_s


def _expect_no_harm(cluster: SimCluster) -> None:
    for word in ("fence_requested", "watchdog_bit", "machine_reset"):
        expect(not happened(cluster, word), f"no {word}")


async def switch_dies(cluster: SimCluster) -> None:
    """Heartbeats go on over the other network. Nothing is stopped."""
    before = await _settled(cluster)
    _store_goes(cluster, GAP_S)
    await asyncio.sleep(20.0)
    _expect_no_harm(cluster)
    expect_no_restart(cluster, before)


async def store_is_away_beyond_the_watchdog(cluster: SimCluster) -> None:
    """The owner has stopped its group in order, so its watchdog has no reason to reset it."""
    await _settled(cluster)
    _store_goes(cluster, cluster.specs.timing.dead_man + GAP_S)
    await until(cluster, lambda: not cluster.world.hosts["n1"].active, "a stops", within_s=12.0)
    await asyncio.sleep(15.0)
    _expect_no_harm(cluster)
    await until(cluster, cluster.is_converged, "all runs")


async def switch_of_all_heartbeats_dies(cluster: SimCluster) -> None:
    """Nobody is heard any more, and the coordinator has the store back before the others."""
    await _settled(cluster)
    late = others(cluster, cluster.coordinator() or "")
    for one, other in combinations(cluster.names, 2):
        cut_between(cluster, one, other, HEARTBEATS)
    _store_goes(cluster, GAP_S - 2.0)
    await asyncio.sleep(GAP_S - 2.1)
    for name in late:
        cluster.hang_agent(name)
    await asyncio.sleep(2.0)
    for name in late:
        cluster.unhang_agent(name)
    await asyncio.sleep(8.0)
    _expect_no_harm(cluster)
