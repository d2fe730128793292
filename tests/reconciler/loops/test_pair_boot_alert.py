"""When an agent that has not read the store logs `pair_blocked`."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.decide.pair.files import Fork, Memory
from reconciler.decide.pair.steps import SaveMemory
from reconciler.decide.pair.view import Records
from reconciler.loops.pair import BOOT_PATIENCE_S, PairLoop, PairPorts
from tests.support.decide.build import Scene
from tests.support.loops.act_setup import World

MEMORY = Memory(boot_id="boot", member="a1", peer="n2")


class Booted:
    def __init__(self, peer: str | None = "n2") -> None:
        self.state = World().agent("n1")
        self.state.peers = Mock(view=lambda: Scene().snapshot().peers)
        self.state.events = Mock()
        absent = dict.fromkeys(("memory", "holder", "fork", "tickets"), lambda: None)
        self.spare = Mock(planned_peer=lambda: peer)
        files = Mock(**absent, save_holder=AsyncMock())
        ports = PairPorts(files=files, spare=self.spare, reaches=AsyncMock())
        self.loop = PairLoop(self.state, ports, Mock())

    def alerts(self, after_s: float = BOOT_PATIENCE_S + 1, **known: object) -> list[str]:
        view = self.loop._view()
        self.loop._alert_after_boot(replace(view, now=view.now + after_s, **known))
        return [call.kwargs["reason"] for call in self.state.events.emit.call_args_list]


async def test_it_is_logged_once_after_the_patience() -> None:
    n1 = Booted()
    assert n1.alerts(BOOT_PATIENCE_S / 2) == []
    (reason,) = n1.alerts()
    assert "check the network and clusterctl-etcd" in reason
    assert n1.alerts(10 * BOOT_PATIENCE_S) == [reason]


async def test_a_fork_is_named_instead() -> None:
    (reason,) = Booted().alerts(fork=Fork(member="a1", peer="n2", evidence="two holders"))
    assert reason.startswith("the pair has forked: two holders")


async def test_a_server_outside_a_pair_is_silent() -> None:
    assert Booted(peer=None).alerts() == []


@pytest.mark.parametrize("known", [{"memory": MEMORY}, {"records": Records()}])
async def test_a_server_that_has_read_the_store_is_silent(known: dict) -> None:
    assert Booted().alerts(**known) == []


async def test_a_store_that_answers_is_not_reported_as_lost() -> None:
    n1 = Booted()
    n1.state.cache.fresh_at = n1.state.clock.now() + BOOT_PATIENCE_S
    assert n1.alerts() == []


async def test_the_peer_is_forgotten_only_when_the_pair_ends() -> None:
    n1 = Booted()
    await n1.loop._save_memory(SaveMemory(MEMORY))
    n1.spare.forget_peer.assert_not_called()
    await n1.loop._save_memory(SaveMemory(None))
    n1.spare.forget_peer.assert_called_once()
