"""A holder looks for a fork also while only the store's network connects it to its peer."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from reconciler.decide.pair.files import Holder, Memory
from reconciler.decide.pair.view import Histories, SpareState, View
from reconciler.loops.pair_probes import PairProbes
from tests.support.decide.build import Scene
from tests.support.loops.act_setup import World


@pytest.mark.parametrize(
    ("found", "noted"),
    [(Histories.DIFFERENT, Histories.DIFFERENT), (Histories.SAME, Histories.UNKNOWN)],
)
async def test_only_a_difference_counts_without_heartbeats(
    found: Histories, noted: Histories
) -> None:
    state, snapshot = World().agent("n1"), Scene().silence("n2").snapshot()
    state.specs = snapshot.specs
    spare = AsyncMock(**{"compare.return_value": found, "state.return_value": SpareState()})
    memory = Memory(boot_id="b", member="a1", peer="n2", armed=True)
    timing, holder = snapshot.specs.timing, Holder(id="h", member="a1")
    probes = PairProbes(state, spare, AsyncMock(), lambda: None)
    probes.follow(View(0.0, "n1", "b", "r", timing, snapshot.peers, memory, holder))
    await asyncio.sleep(0)
    probes.close()
    assert (spare.compare.await_count, probes.findings.histories) == (1, noted)
