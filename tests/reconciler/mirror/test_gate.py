"""Engines that already run make no connection while the gate of either server is closed."""

import asyncio
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from reconciler.adapters.linux.mirror_engines import LinuxMirrorEngines
from reconciler.ports.mirrors import EngineView, MirrorPlan
from tests.support.mirror.pair import DEADLINE_S, usable
from tests.support.ports import free_port

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

ADDRESSES = {"n1": "127.0.0.1", "n2": "127.0.0.3"}


class Server:
    def __init__(self, folder: Path, name: str, peer: str, port: int) -> None:
        self.engines = LinuxMirrorEngines(folder / name, folder / "key", name)
        self.log = folder / name / "mirrors/data/engine.log"
        disks = str(folder / f"{name}.data"), str(folder / f"{name}.meta")
        ways = (ADDRESSES[name],), (ADDRESSES[peer],)
        self.plan = MirrorPlan("data", name, peer, *disks, 16 << 20, port, *ways)

    async def gate(self, *, closed: bool) -> None:
        self.engines.use_gate(lambda: closed)
        await self.engines.renew_keys()

    async def until(self, condition: Callable[[EngineView], object]) -> EngineView:
        async with asyncio.timeout(DEADLINE_S):
            while True:
                if (view := await self.engines.view("data")) is not None and condition(view):
                    return view
                await asyncio.sleep(0.01)


@pytest.fixture
async def servers(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[list[Server]]:
    folder = tmp_path_factory.mktemp("gate")
    (folder / "key").write_text('{"keys": ["shared"]}')
    port = free_port()
    both = [Server(folder, "n1", "n2", port), Server(folder, "n2", "n1", port)]
    try:
        for server in both:
            await server.engines.ensure(server.plan)
        yield both
    finally:
        for server in both:
            await server.engines.stop("data", 0.1)
            await server.engines.quit("data")
            for child in server.engines._own._children:
                child.wait(DEADLINE_S)


@pytest.mark.parametrize("closed", [(0,), (1,), (0, 1)], ids=["primary", "secondary", "both"])
async def test_nothing_is_copied_until_the_gate_opens(
    servers: list[Server], closed: tuple[int, ...]
) -> None:
    primary, secondary = servers
    for number in closed:
        await servers[number].gate(closed=True)
    await primary.engines.promote("data", 1, await primary.engines.prepare("data", ""))
    view = await secondary.until(lambda _: "not have the mirror's key" in secondary.log.read_text())
    assert (view.header.fresh, view.header.floor) == (True, 0)

    for server in servers:
        await server.gate(closed=False)
    await secondary.until(lambda view: view.details["connected"])
