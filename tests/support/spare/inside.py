"""Runs in a server's network namespace, and calls the product's adapters for the test.

The adapters connect to 127.0.0.1, and gRPC's threads cannot change their namespace. So each server
has this process. It outlives the server's crashes, and remembers what its writers were told.
"""

import asyncio
import itertools
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

from clusterctl.bootstrap import etcd_member
from clusterctl.host.layout import Layout
from reconciler.adapters.etcd.admin import EtcdAdmin
from reconciler.adapters.etcd.endpoints import Endpoint, TlsFiles
from reconciler.adapters.etcd.failure import AttemptFailed
from reconciler.adapters.etcd.spare import EtcdSpare
from reconciler.adapters.etcd.versions import ask_lines
from reconciler.adapters.etcd.wire import Wire, prefix_end
from reconciler.adapters.linux.pair_files import LinuxPairFiles
from reconciler.adapters.linux.spare_process import SpareProcess
from reconciler.config import AgentConfig
from reconciler.decide.keys import Keys
from reconciler.decide.pair.files import Holder
from reconciler.loops.pair_probes import OFTEN_S, SELDOM_S
from reconciler.ports.store import Put, Transaction
from reconciler.spare import SparePaths
from tests.support.lab.etcd_cluster import LoopClock

KEYS = Keys("pair")
OWN_URL = "https://127.0.0.1:2379"
PATIENCE_S = 180.0


def paths_of(layout: Layout) -> SparePaths:
    return SparePaths(layout.configuration, layout.state, layout.root / "run")


class Inside:
    """What a test can call. Keys are relative to run/, unless they are complete."""

    def __init__(self, layout: Layout, name: str) -> None:
        self._paths = paths_of(layout)
        config = AgentConfig(
            cluster="pair", server=name, endpoints=(OWN_URL,), pki_directory=layout.pki
        )
        self.spare = EtcdSpare(config, self._paths, SpareProcess(self._paths), LoopClock())
        self.files = LinuxPairFiles(layout.state, self._paths.run)
        tls = TlsFiles(layout.certificate("ca"), layout.certificate("admin"), layout.key("admin"))
        pem = tls.read()
        self.admin = EtcdAdmin([OWN_URL], pem.ca, pem.cert, pem.key)
        self._own = Endpoint(OWN_URL, tls)
        self._tls = tls
        self._acknowledged: dict[str, int] = {}
        self._writers: list[asyncio.Task[None]] = []
        self._tending: asyncio.Task[None] | None = None

    @property
    def wire(self) -> Wire:
        return self._own.wire()

    async def revision(self) -> int:
        return (await self.wire.status(PATIENCE_S)).header.revision

    async def cluster_line(self) -> tuple[int, ...] | None:
        lines = await ask_lines(OWN_URL, self._tls, PATIENCE_S)
        return lines.cluster if lines else None

    async def secure(self, first: str, second: str) -> None:
        await etcd_member.admit_agent(self.admin, KEYS, second)
        await etcd_member.secure(self.admin, KEYS, first)

    async def take(self, member: str) -> None:
        """Do what the pair's loop does for the step `Take`, and look after the spare as it does."""
        await self.files.save_holder(Holder(id="test", member=member))
        await self.spare.wake()
        await self.stop_tending()
        self._tending = asyncio.create_task(self._tend(member))

    async def _tend(self, member: str) -> None:
        while True:
            await self.spare.lead()
            await asyncio.sleep(SELDOM_S if (await self.spare.state(member)).awake else OFTEN_S)

    async def stop_tending(self) -> None:
        if (task := self._tending) is not None:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task

    async def take_and_write(self, member: str, key: str = "taken") -> float:
        """Return the seconds from the proof to the first acknowledged write."""
        began = time.monotonic()
        await self.take(member)
        await self.write(key)
        return time.monotonic() - began

    async def try_write(self, key: str, timeout_s: float, size: int = 8) -> int | None:
        """Return the revision of the write, or None unless it was acknowledged."""
        change = Transaction(
            (), (Put(key if key.startswith(KEYS.root) else KEYS.run + key, b"x" * size),)
        )
        try:
            return (await self.wire.transact(change, timeout_s)).header.revision
        except AttemptFailed:
            return None

    async def write(self, key: str, size: int = 8) -> int:
        timeout_s = 0.25  # a write that was sent to a dead leader gets no answer
        async with asyncio.timeout(PATIENCE_S):
            while (revision := await self.try_write(key, timeout_s, size)) is None:
                timeout_s *= 1.02
                await asyncio.sleep(0.01)
        return revision

    async def write_many(self, prefix: str, count: int, size: int = 8) -> None:
        numbers = iter(range(count))

        async def work() -> None:
            for number in numbers:
                if await self.try_write(f"{prefix}{number}", 30.0, size) is None:
                    await self.write(f"{prefix}{number}", size)

        await asyncio.gather(*(work() for _ in range(64 if size < 1000 else 2)))

    async def start_writers(self, prefix: str, count: int) -> None:
        async def work(writer: int) -> None:
            for number in itertools.count():
                key = f"{prefix}{writer}-{number}"
                if (revision := await self.try_write(key, 1.0)) is None:
                    await asyncio.sleep(0.05)
                else:
                    self._acknowledged[key] = revision

        self._writers = [asyncio.create_task(work(each)) for each in range(count)]

    async def count_acknowledged(self) -> int:
        return len(self._acknowledged)

    async def stop_writers(self) -> dict[str, int]:
        """Return the revision of every write that was acknowledged."""
        for task in self._writers:
            task.cancel()
        await asyncio.gather(*self._writers, return_exceptions=True)
        found, self._acknowledged = self._acknowledged, {}
        return found

    async def read(self, prefix: str) -> dict[str, int]:
        """Return the revisions of the keys on this server's member, once it has caught up."""
        start = KEYS.run + prefix
        async with asyncio.timeout(PATIENCE_S):
            while True:
                with suppress(AttemptFailed):
                    page = await self.wire.page(start.encode(), prefix_end(start), 10.0)
                    return {i.key.removeprefix(KEYS.run): i.mod_revision for i in page.items}
                await asyncio.sleep(0.05)


async def _serve(connection: Connection, layout: Layout, name: str) -> None:
    inside = Inside(layout, name)
    while True:
        path, arguments = await asyncio.to_thread(connection.recv)
        try:
            target: Any = inside
            for part in path.split("."):
                target = getattr(target, part)
            call: Callable[..., Awaitable[object]] = target
            connection.send((await call(*arguments), ""))
        except Exception as error:  # noqa: BLE001 - the test raises it
            connection.send((None, f"{path}: {error!r}"))


if __name__ == "__main__":
    asyncio.run(_serve(Connection(0), Layout(Path(sys.argv[1])), sys.argv[2]))
