"""Setup that `test_pulse.py` shares with other tests."""

import asyncio
import contextlib
import secrets
import time
from collections.abc import Callable
from pathlib import Path

from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.peers.configuration import (
    PulseConfiguration,
    heartbeat_paths,
)
from reconciler.adapters.peers.pulse_peers import PulsePeers

KEY = secrets.token_hex(32)
PATIENCE_S = 15.0


async def until(condition: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, f"never happened: {what}"
        await asyncio.sleep(0.01)


class Cluster:
    """Servers n1..nN on 127.77.S.x (private) and 127.78.S.x (public) of this machine."""

    def __init__(self, folder: Path, size: int) -> None:
        self.folder = folder
        self.slot = secrets.randbelow(200) + 20
        self.names = [f"n{number}" for number in range(1, size + 1)]
        self.addresses = {
            name: {"private": f"127.77.{self.slot}.{n}", "public": f"127.78.{self.slot}.{n}"}
            for n, name in enumerate(self.names, 1)
        }
        self.peers: dict[str, PulsePeers] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}

    def configuration(
        self, name: str, keys: tuple[str, ...] = (KEY,), dead_man: float = 6.0
    ) -> PulseConfiguration:
        return PulseConfiguration(
            cluster="demo",
            server=name,
            boot_id=f"boot-of-{name}",
            keys=keys,
            interval=0.05,
            misses=4,
            dead_man=dead_man,
            session_ttl=10.0,
            paths=heartbeat_paths(name, ["private", "public"], self.addresses, 7400),
        )

    async def start(self, name: str, configuration: PulseConfiguration | None = None) -> PulsePeers:
        peers = PulsePeers(
            self.folder / f"{name}.sock",
            clock=MonotonicClock(),
            state_path=self.folder / f"{name}.state",
            log_path=self.folder / f"{name}.log",
        )
        peers.configure(configuration or self.configuration(name))
        self.peers[name] = peers
        self._tasks[name] = asyncio.create_task(peers.run())
        await peers.ready(PATIENCE_S)
        return peers

    async def start_all(self) -> None:
        for name in self.names:
            await self.start(name)
        await until(lambda: all(self.hears_all(name) for name in self.names), "all heard")

    async def leave(self, name: str) -> PulsePeers:
        """The agent of this server ends; its pulse stays."""
        task = self._tasks.pop(name)
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        return self.peers[name]

    async def close(self) -> None:
        for name in list(self._tasks):
            await self.leave(name)
        for peers in self.peers.values():
            await peers.stop_pulse()

    def pid(self, name: str) -> int:
        pid = self.peers[name].status().pid
        assert pid is not None
        return pid

    def hears_all(self, name: str) -> bool:
        view = self.peers[name].view()
        others = [peer.heard_at is not None and not peer.silent for peer in view.peers.values()]
        return view.pulse_alive and len(others) == len(self.names) - 1 and all(others)

    def silent(self, name: str) -> set[str]:
        return {peer.server for peer in self.peers[name].view().peers.values() if peer.silent}
