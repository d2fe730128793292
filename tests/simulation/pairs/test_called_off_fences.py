"""A pair sends no power-off command once the peer is heard again."""

import asyncio
from dataclasses import replace

import pytest

from reconciler.loops.pair_fence import _RightOfTheArmed
from tests.simulation.guards.stories import at_note
from tests.simulation.pairs.setup import PAIR, both_armed, count
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.devices import SimDevice
from tests.support.simulator.ears import HEARTBEAT_S
from tests.support.simulator.pair.faults import cut_both_ways
from tests.support.simulator.play import play, until
from tests.support.simulator.variants import SERIAL


def test_an_agent_sees_the_first_heartbeat_of_a_repaired_serial_line_at_once():
    """It arrives between two ticks, and may be the only reason to call a fence off."""

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        cut_both_ways(cluster, (SERIAL,), 1.0)
        await asyncio.sleep(1.001)
        peers, seen = cluster.agents["n1"].state.peers, set()
        for _ in range(500):
            has_arrived = cluster.world.ears.beside("n2", "n1")[SERIAL][0] is not None
            assert (peers.view().peers["n2"].paths[SERIAL].heard_at is not None) == has_arrived
            seen.add(has_arrived)
            await asyncio.sleep(0.001)
        assert seen == {False, True}

    assert play(1, story, 2, replace(PAIR, serial=True)).violation is None


@pytest.mark.parametrize("seed", [1, 2, 3, 4, 5, 6])
def test_a_heartbeat_on_the_serial_line_just_before_the_command(monkeypatch, seed):
    """It arrives while the BMC is asked for the power state, and the networks carry none."""
    answer = SimDevice._answer

    async def after_two_heartbeats(device: SimDevice) -> str:
        await asyncio.sleep(2 * HEARTBEAT_S)
        return await answer(device)

    monkeypatch.setattr(SimDevice, "_answer", after_two_heartbeats)
    # The periodic check could come first, and hide a missing check before the command.
    monkeypatch.setattr(_RightOfTheArmed, "_needless", lambda _: "")

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        cut_both_ways(cluster, (*cluster.paths(), SERIAL), 60.0)
        at_note(cluster, "n1 fence_requested", lambda: cluster.heal("n2", "n1", SERIAL))
        await until(cluster, lambda: count(cluster, "n1 fence_executed") > 0, "the attempt ends")
        assert count(cluster, "heartbeats from n2 have resumed") > 0
        assert count(cluster, "power_command") == 0

    assert play(seed, story, 2, replace(PAIR, serial=True)).violation is None
