"""Keeps spare supervisors ready for programs that will probably be started soon.

A spare is already forked, and has loaded the program into the page cache. It has no job, lock,
record or cgroup, and exits when its connection is closed.
"""

import asyncio
from contextlib import suppress

from reconciler.adapters.linux.holders import ForkServer, Line
from reconciler.ports.host import HostError, Workload

MAX_SPARES = 8
KEEP_S = 5.0
WAIT_S = 0.5


class SpareHolders:
    """The spare supervisors, by resource.

    A spare that hangs on a dead disk is never used. It still counts towards the limit, so that
    hanging spares do not pile up.
    """

    def __init__(self, fork_server: ForkServer) -> None:
        self._fork_server = fork_server
        self._keeping: dict[str, asyncio.Task[None]] = {}
        self._ready: dict[str, Line] = {}

    async def make(self, name: str, workload: Workload) -> None:
        """Create a spare supervisor for a resource, unless it has one or the limit is reached.

        The creation continues even if the caller is cancelled.
        """
        if name not in self._keeping and len(self._keeping) < MAX_SPARES:
            over = asyncio.Event()
            self._keeping[name] = asyncio.create_task(self._keep(name, workload, over))
            self._keeping[name].add_done_callback(lambda _: self._keeping.pop(name))
            self._keeping[name].add_done_callback(lambda _: over.set())
            with suppress(TimeoutError):
                async with asyncio.timeout(WAIT_S):
                    await over.wait()

    def take(self, name: str) -> Line | None:
        """Return a connection to the resource's spare supervisor, or None if none is ready.

        The caller must close the connection.
        """
        line = self._ready.pop(name, None)
        if line is not None:
            self._keeping[name].cancel()
        return line

    def close(self) -> None:
        for task in self._keeping.values():
            task.cancel()

    async def _keep(self, name: str, workload: Workload, ready: asyncio.Event) -> None:
        with suppress(HostError, OSError):  # the start gets a holder itself, and reports errors
            self._ready[name] = await self._loaded(workload)
            ready.set()
            try:
                await asyncio.sleep(KEEP_S)
            finally:
                if (unused := self._ready.pop(name, None)) is not None:
                    unused.close()

    async def _loaded(self, workload: Workload) -> Line:
        line = self._fork_server.holder()
        path = workload.environment.get("PATH", "")
        try:
            await line.send({"load": [workload.command[0], path, workload.directory]})
            await line.receive()
        except BaseException:  # also if cancelled: the holder must end
            line.close()
            raise
        return line
