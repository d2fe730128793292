"""Groups that move while they run, on the real loops, with trouble at any moment of the move."""

import asyncio
from collections.abc import Callable
from dataclasses import replace

import pytest

from reconciler.decide.records import OperationKind
from tests.simulation.migration_setup import LIVE, a_planned_move
from tests.support.simulator.chaos import run_seed
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import Outcome, play, until
from tests.support.simulator.scenarios import all_up, converged
from tests.support.simulator.variants import variant_of
from tests.support.simulator.world import NETWORKS

MOVE_S = 4.0  # longer than a migration takes


def test_a_planned_move_goes_on_with_what_was_copied() -> None:
    seeds = [play(seed, a_planned_move, variant=LIVE) for seed in range(6)]
    assert [outcome.violation for outcome in seeds] == [None] * len(seeds)
    assert any(outcome.trace and _resumed(outcome) == 2 for outcome in seeds)


def _resumed(outcome: Outcome) -> int:
    return sum(" resumed server=n3" in line for line in outcome.trace)


def cut(cluster: SimCluster, server: str) -> None:
    for other in cluster.names:
        for network in NETWORKS if other != server else ():
            cluster.cut(server, other, network)
            cluster.cut(other, server, network)


def heal(cluster: SimCluster) -> None:
    for one, other, network in tuple(cluster.world.broken):
        cluster.heal(one, other, network)


def stall(cluster: SimCluster, _: str) -> None:
    cluster.world.store_stall_until = cluster.loop.now + 3.0


TROUBLE: dict[str, Callable[[SimCluster, str], None]] = {
    "power": lambda cluster, server: cluster.set_power(server, False),
    "agent": lambda cluster, server: cluster.crash_agent(server),
    "network": cut,
    "freeze": lambda cluster, server: cluster.freeze(server),
    "store": stall,
}


async def trouble_on_the_way(cluster: SimCluster, what: str) -> None:
    """It begins at any moment of the move, on its source (n1), its target (n3) or another one."""
    await all_up(cluster)
    rng = cluster.loop.rng
    cluster.operate(OperationKind.MOVE, "group/a", "n3")
    await asyncio.sleep(rng.random() * MOVE_S)
    server = rng.choice(cluster.names)
    TROUBLE[what](cluster, server)
    await asyncio.sleep(rng.random() * 10.0)
    heal(cluster)
    cluster.unfreeze(server)
    await asyncio.sleep(10.0)
    cluster.set_power(server, True)
    await until(cluster, lambda: converged(cluster), "all groups run again", 90.0)


def violations(what: str, seeds: range) -> dict[int, str]:
    async def story(cluster: SimCluster) -> None:
        await trouble_on_the_way(cluster, what)

    found = {seed: play(seed, story, variant=LIVE).violation for seed in seeds}
    return {seed: said for seed, said in found.items() if said}


@pytest.mark.parametrize("what", TROUBLE)
def test_trouble_at_any_moment_lets_nothing_run_twice_or_with_old_memory(what: str) -> None:
    assert violations(what, range(2)) == {}


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("what", TROUBLE)
def test_the_same_under_more_seeds(what: str) -> None:
    assert violations(what, range(2, 40)) == {}


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_chaos_with_migrations() -> None:
    found = {
        seed: run_seed(seed, variant=replace(variant_of(seed), live=True)).violation
        for seed in range(20)
    }
    assert not {seed: said for seed, said in found.items() if said}
