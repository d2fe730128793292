"""A pair that is set up again gets a new spare member, of which no server has a copy yet."""

from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.decide.pair.files import Memory
from reconciler.decide.pair.steps import SaveMemory
from reconciler.decide.pair.view import SpareState
from reconciler.loops.pair import PairLoop, PairPorts
from tests.support.decide.build import Scene
from tests.support.loops.act_setup import World


@pytest.mark.parametrize(
    ("members", "is_ready"), [(["a1"], True), (["a2"], False), ([None, "a2"], False)]
)
async def test_a_filled_copy_counts_only_for_its_member(members: list, is_ready: bool) -> None:
    state = World().agent("n1")
    state.peers = Mock(view=lambda: Scene().snapshot().peers)
    absent = dict.fromkeys(("memory", "holder", "fork", "tickets"), lambda: None)
    files = Mock(**absent, save_holder=AsyncMock())
    loop = PairLoop(state, PairPorts(files=files, spare=Mock(), reaches=AsyncMock()), Mock())

    async def pair_with(member: str | None) -> None:
        memory = member and Memory(boot_id=state.boot_id, member=member, peer="n2")
        await loop._save_memory(SaveMemory(memory))

    await pair_with("a1")
    loop._probes.spare = SpareState(ready=True, running=True)
    for member in members:
        await pair_with(member)
    seen = loop._view().spare
    assert (seen.ready, not seen.problem, seen.running) == (is_ready, is_ready, True)
