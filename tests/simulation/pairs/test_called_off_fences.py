"""A pair sends no power-off command once the peer is heard again."""

import asyncio
import sys
from dataclasses import replace

from tests.simulation.pairs.setup import PAIR, both_armed
from tests.support.simulator.chaos import run_seed
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.pair.faults import cut_both_ways
from tests.support.simulator.play import play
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


def test_a_heartbeat_on_the_serial_line_just_before_the_command():
    """On Python 3.11, it arrives 3 ms before the command is due, while the networks carry none."""
    outcome = run_seed(44132667, 2)
    assert outcome.violation is None
    if sys.version_info[:2] == (3, 11):
        assert any("n1 fence_executed" in line and "have resumed" in line for line in outcome.trace)
