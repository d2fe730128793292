"""A group is not granted to a boot that has ended, even if no heartbeat shows that."""

import asyncio

import pytest

from reconciler.decide.records import OperationKind
from reconciler.loops.session import SessionLoop
from tests.simulation.pairs.setup import PAIR, both_armed, count
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import play, until
from tests.support.simulator.scenarios import ask, ownership, runs_on


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_coordinator_without_its_heartbeat_daemon_grants_once(monkeypatch, seed):
    """The old boot's session is still stored, and the new boot releases each grant to it."""

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        coordinator = cluster.coordinator()
        owner = next(name for name in cluster.names if name != coordinator)
        if not runs_on(cluster, owner):
            await ask(cluster, OperationKind.MOVE, "group/a", owner)
        epoch = ownership(cluster).epoch
        cluster.kill_pulse(coordinator, 8.0)
        with monkeypatch.context() as patch:
            patch.setattr(SessionLoop, "_declines", lambda *_: True)  # the release comes first
            releases = count(cluster, "group_released")
            cluster.set_power(owner, False)
            cluster.set_power(owner, True)
            await until(cluster, lambda: count(cluster, "group_released") > releases, "a release")
            await asyncio.sleep(1.0)
        await until(cluster, lambda: ownership(cluster).epoch > epoch, "a is granted again")
        await until(cluster, lambda: runs_on(cluster, ownership(cluster).owner), "a runs")
        assert ownership(cluster).epoch == epoch + 1

    outcome = play(seed, story, 2, PAIR)
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])
