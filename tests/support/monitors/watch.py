"""Probes as an agent does, from a spec to the step of the ladder, and serves scripted answers."""

import asyncio
import json
import socket
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import Any

from reconciler.adapters.linux.probes import LinuxProbes
from reconciler.decide.local.monitor_recovery import RESTARTS_USED_UP, Step, judge
from reconciler.decide.records import MonitorStatus
from reconciler.plugin import MonitorType, Site
from reconciler.ports.probes import Sample
from reconciler.probe import service
from specs.loading.load import Source, load
from specs.resource import Resource
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import REGISTRY

Spec = dict[str, Any]
Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


def document(kind: str, name: str, spec: Spec) -> str:
    head = {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": name}}
    return f"---\n{json.dumps({**head, 'spec': spec})}\n"


def spec_of(spec: Spec) -> MonitorType:
    text = document("Monitor", "m", {"target": "group/web", "retry": 0, "timeout": "25s", **spec})
    found = load([Source("m.yaml", text.encode())], REGISTRY).monitors["m"].spec
    assert isinstance(found, MonitorType)
    return found


def step_after(spec: MonitorType, sample: Sample) -> str:
    """Return the ladder's first step, or why there is none: wait, unknown, warn, none."""
    if sample.grace_s:
        return "wait"
    obstacles = {Step.RESTART: RESTARTS_USED_UP} if sample.skip_restarts else {}
    _, step = judge(MonitorStatus(monitor="m", server="n1"), spec, sample.healthy, obstacles, 0)
    return step or ("unknown" if sample.healthy is None else "warn" if sample.warning else "none")


class _Probes(LinuxProbes):
    """Saves the start of a process for the probes that neither fork nor need a worker."""

    async def run(self, name: str, settings: Mapping[str, Any], timeout_s: float) -> Sample:
        # process-exit limits its descriptor numbers, and earlier tests may have used them up here.
        if name in ("client", "link", "middleware", "process-exit", "userspace"):
            return await super().run(name, settings, timeout_s)
        said: Any = await service.run(name, json.loads(json.dumps(settings)), timeout_s)
        return Sample(
            said["healthy"], said["reason"], said["output"], result=said.get("result", "")
        )


class Watch:
    """One server's probes."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.probes = directory, _Probes()
        self.resources: dict[str, Resource] = {}

    @property
    def pid(self) -> int:
        """Return the pid of the probe process."""
        assert self.probes._process is not None
        assert self.probes._process._pid is not None
        return self.probes._process._pid

    def secret(self, text: str) -> dict[str, str]:
        path = self.directory / f"secret-{len(list(self.directory.iterdir()))}"
        path.write_text(text + "\n")
        return {"file": str(path)}

    async def sample(self, spec: Spec, name: str = "m") -> Sample:
        site = Site(name, "n1", MemoryHost(), self.probes, self.resources)
        return await spec_of(spec).sample(site)

    async def sees(self, spec: Spec, result: str, step: str, **more: Any) -> Sample:
        """Assert the result of one probe, and the step that follows."""
        sample = await self.sample(spec | more)
        assert (sample.result, step_after(spec_of(spec | more), sample)) == (result, step), sample
        return sample

    async def comes_to(self, spec: Spec, result: str, step: str, **more: Any) -> Sample:
        """Probe until the result is this one."""
        end = asyncio.get_running_loop().time() + 30
        while (sample := await self.sample(spec | more)).result != result:
            assert asyncio.get_running_loop().time() < end, sample
            await asyncio.sleep(0.2)
        assert step_after(spec_of(spec | more), sample) == step
        return sample


@asynccontextmanager
async def server(serve: Serve, tls: ssl.SSLContext | None = None) -> AsyncIterator[int]:
    """Serve on a free port of the loopback address, and return the port."""
    tasks: list[asyncio.Task[None]] = []

    async def one(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, EOFError):
            await serve(reader, writer)

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks.append(task := asyncio.create_task(one(reader, writer)))
        # Not in a `finally`: a task that is cancelled before its first step runs none.
        task.add_done_callback(lambda _: writer.transport.abort())

    listener = await asyncio.start_server(accept, "127.0.0.1", 0, ssl=tls)
    try:
        yield listener.sockets[0].getsockname()[1]
    finally:
        # A connection that was just accepted needs a few turns of the loop to reach `accept`.
        asyncio.get_running_loop().remove_reader(listener.sockets[0].fileno())
        for _ in range(5):
            await asyncio.sleep(0)
        listener.close()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await asyncio.sleep(0)


@contextmanager
def closed_port() -> Iterator[int]:
    """Hold a port on which nobody listens."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]
