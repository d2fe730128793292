"""Clusters with a past: the records of earlier events must not change how a fault is handled."""

import asyncio
import random

import pytest

from reconciler.decide.records import OperationKind
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import play, until
from tests.support.simulator.scenarios import all_up, expect, ownership, runs_on

RECOVERY_S = 120.0


async def _recovered(cluster: SimCluster) -> None:
    for name in cluster.names:
        cluster.set_power(name, True)
    await asyncio.sleep(15.0)
    await until(cluster, cluster.is_converged, "everything runs again", RECOVERY_S)


async def _move_to(cluster: SimCluster, server: str) -> None:
    if not runs_on(cluster, server):
        cluster.operate(OperationKind.MOVE, "group/a", server)
        await until(cluster, lambda: runs_on(cluster, server), f"a moves to {server}")


async def crash(cluster: SimCluster, server: str) -> None:
    cluster.set_power(server, False)
    await until(cluster, lambda: cluster.world.hosts[server].powered, "it is fenced and restarted")


async def manual_fence(cluster: SimCluster, server: str) -> None:
    cluster.operate(OperationKind.FENCE, f"server/{server}")
    await until(cluster, lambda: not cluster.world.hosts[server].powered, "it is switched off")
    await asyncio.sleep(10.0)


async def drain(cluster: SimCluster, server: str) -> None:
    cluster.operate(OperationKind.DRAIN, f"server/{server}")
    await asyncio.sleep(10.0)
    cluster.operate(OperationKind.UNDRAIN, f"server/{server}")


async def blackout(cluster: SimCluster, server: str) -> None:
    """All servers lose power, and nobody switches the owner on: only a new fence can help."""
    await _move_to(cluster, server)
    epoch = ownership(cluster).epoch
    for name in cluster.names:
        cluster.set_power(name, False)
    await asyncio.sleep(30.0)
    for name in cluster.names:
        cluster.set_power(name, name != server)
    await until(cluster, lambda: ownership(cluster).epoch > epoch, "a is taken over", RECOVERY_S)


def test_an_owner_that_was_fenced_long_ago_is_fenced_after_a_blackout() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await all_up(cluster)
        for event in (crash, blackout):
            await event(cluster, "n1")
            await _recovered(cluster)

    outcome = play(1, scenario)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])


@pytest.mark.long
@pytest.mark.parametrize("seed", range(8))
def test_every_event_is_survived_after_a_random_past(seed: int) -> None:
    rng = random.Random(seed)

    async def scenario(cluster: SimCluster) -> None:
        await all_up(cluster)
        for event in (*rng.choices((crash, manual_fence, drain, blackout), k=4), blackout):
            await event(cluster, rng.choice(cluster.names[:2]))
            await _recovered(cluster)

    outcome = play(seed, scenario)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])


def test_a_bypass_lifts_the_barrier_of_one_cold_start() -> None:
    async def lose_owner(cluster: SimCluster) -> int:
        owned = ownership(cluster)
        for name in cluster.names:
            cluster.set_power(name, False)
        await asyncio.sleep(30.0)
        for name in cluster.names:
            cluster.set_power(name, name != owned.owner)
        await asyncio.sleep(14.0)
        expect(ownership(cluster).epoch == owned.epoch, "the barrier stands")
        return owned.epoch

    async def scenario(cluster: SimCluster) -> None:
        await all_up(cluster)
        epoch = await lose_owner(cluster)
        cluster.operate(OperationKind.BYPASS_BARRIER, "")
        await until(cluster, lambda: ownership(cluster).epoch > epoch, "a is taken over", 4.0)
        await _recovered(cluster)
        await lose_owner(cluster)
        await _recovered(cluster)

    outcome = play(1, scenario)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
