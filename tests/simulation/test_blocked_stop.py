"""A stop that stays blocked during a store outage, while the heartbeats fail in one direction."""

import asyncio

import pytest

from reconciler.decide.records import OperationKind
from tests.simulation.guards.patience_stories import DEFAULT
from tests.simulation.guards.stories import happened
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import never, play, until
from tests.support.simulator.scenarios import all_up, blocked, expect
from tests.support.simulator.variants import Variant
from tests.support.simulator.world import NETWORKS

OUTBOUND = [("n1", other, network) for other in ("n2", "n3") for network in NETWORKS]
INBOUND = [(other, me, network) for me, other, network in OUTBOUND]


async def blocked_without_the_store(cluster: SimCluster) -> None:
    await all_up(cluster)
    cluster.world.cannot_stop.add("a-0")
    cluster.operate(OperationKind.STOP, "group/a")
    await until(cluster, lambda: blocked(cluster), "a is blocked")
    cluster.world.store_stall_until = cluster.loop.now + 60.0
    await asyncio.sleep(20.0)


def is_reset(cluster: SimCluster) -> bool:
    return happened(cluster, "machine_reset") > 0


async def a_switch_restarts(cluster: SimCluster) -> None:
    await blocked_without_the_store(cluster)
    for link in (*INBOUND, *OUTBOUND):
        cluster.cut(*link)
    await asyncio.sleep(1.0)
    for links in (INBOUND, OUTBOUND):
        for link in links:
            cluster.heal(*link)
        await asyncio.sleep(0.3)
    await never(cluster, lambda: is_reset(cluster), "n1 is reset", 20.0)


async def nobody_hears_the_server(cluster: SimCluster) -> None:
    await blocked_without_the_store(cluster)
    for link in OUTBOUND:
        cluster.cut(*link)
    await until(cluster, lambda: is_reset(cluster), "n1 is reset", 10.0)


async def lose_heartbeats(cluster: SimCluster, links: list, for_s: float) -> None:
    for link in links:
        cluster.cut(*link)
    await asyncio.sleep(for_s)
    for link in links:
        cluster.heal(*link)


async def a_gap_beside_a_broken_link(cluster: SimCluster) -> None:
    await blocked_without_the_store(cluster)
    for network in NETWORKS:
        cluster.cut("n1", "n2", network)
    await asyncio.sleep(8.0)
    await lose_heartbeats(cluster, [("n3", "n1", network) for network in NETWORKS], 0.3)
    await never(cluster, lambda: is_reset(cluster), "n1 is reset", 8.0)


async def gaps_do_not_postpone_the_reset(cluster: SimCluster) -> None:
    await blocked_without_the_store(cluster)
    for link in OUTBOUND:
        cluster.cut(*link)
    for _ in range(4):
        await asyncio.sleep(1.5)
        await lose_heartbeats(cluster, INBOUND, 0.4)
    expect(is_reset(cluster), "n1 is reset")


STORIES = (
    a_switch_restarts,
    nobody_hears_the_server,
    a_gap_beside_a_broken_link,
    gaps_do_not_postpone_the_reset,
)


@pytest.mark.parametrize("variant", [DEFAULT, Variant()], ids=["default", "no tolerance"])
@pytest.mark.parametrize("story", STORIES)
def test_story(story, variant) -> None:
    outcome = play(1, story, 3, variant)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
