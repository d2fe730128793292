"""A server and its neighbour in network namespaces of their own, with real drivers and daemons."""

import asyncio
import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.adapters.linux.probes import LinuxProbes
from reconciler.binding import BoundDriver
from reconciler.decide.local.circumstances import Circumstances
from reconciler.plugin import Site
from reconciler.ports.host import StopPlan
from reconciler.ports.probes import Sample
from specs.program import DEFAULT_PATH
from specs.resource import Resource
from tests.support.lab.veth_pair import Cable, Namespace, cable
from tests.support.resources.places import REGISTRY, driver_of, resource_from

HERE, THERE = "10.77.2.11", "10.77.2.12"


def needs(*programs: str) -> list[pytest.MarkDecorator]:
    missing = [name for name in programs if not shutil.which(name, path=DEFAULT_PATH)]
    skip = pytest.mark.skipif(bool(missing), reason=f"not installed: {', '.join(missing)}")
    return [pytest.mark.integration, pytest.mark.long, pytest.mark.timeout(400), skip]


def resource(kind: str, name: str = "one", /, **spec: object) -> Resource:
    head = {"apiVersion": "clusterctl/v1", "kind": "Resource", "metadata": {"name": name}}
    return resource_from(json.dumps({**head, "spec": {"group": "web", "type": kind, **spec}}))


async def until(holds: Callable[[], object], pause_s: float = 0.05) -> None:
    """Wait for a condition, which may be a coroutine."""
    async with asyncio.timeout(40):
        while True:
            found = holds()
            if await found if isinstance(found, Awaitable) else found:
                return
            await asyncio.sleep(pause_s)


def told(driver: BoundDriver, event: str) -> list[dict[str, object]]:
    return [fields for name, fields in driver.place.events.events if name == event]


async def lacks(driver: BoundDriver) -> str:
    return "; ".join(str(lack) for lack in (await driver.spec.readiness(driver.place)).lacks)


async def sample(driver: BoundDriver, kind: str, **more: object) -> Sample:
    """Return one probe of a monitor whose target is the driver's resource."""
    place, model = driver.place, REGISTRY.monitor_model(kind)
    monitor = model.model_validate({"target": f"resource/{place.name}", **more})
    known = {place.name: Resource.model_construct(spec=driver.spec)}
    return await monitor.sample(Site("check", "n1", place.host, place.probes, known))


class Bed:
    def __init__(self, directory: Path, wire: Cable) -> None:
        self.directory, self.here, self.there = directory, wire.here, wire.there
        self.probes = LinuxProbes()
        self.host = LinuxHost(directory / "run", probes=self.probes)
        self._processes: list[subprocess.Popen[bytes]] = []
        self._drivers: list[BoundDriver] = []

    def driver(self, found: Resource, why: Circumstances | None = None) -> BoundDriver:
        self._drivers.append(driver_of(found, self.host, self.probes, why))
        return self._drivers[-1]

    def file(self, name: str, text: str) -> str:
        (self.directory / name).write_text(text)
        return str(self.directory / name)

    def start(self, where: Namespace, *command: str) -> subprocess.Popen[bytes]:
        """Start a program that ends with the bed."""
        enter = ["nsenter", f"--target={where.process.pid}", "--net"]
        process = subprocess.Popen(
            [*enter, "setpriv", "--pdeathsig", "KILL", *command],
            stdin=subprocess.PIPE,
            env={"PATH": DEFAULT_PATH},
            start_new_session=True,
        )
        self._processes.append(process)
        return process

    def client(self, *command: str) -> str:
        """Return what a program of the neighbour writes, also if it fails."""
        try:
            return self.there.run(*command)
        except subprocess.CalledProcessError as error:
            return error.stdout + error.stderr

    async def close(self) -> None:
        for driver in self._drivers:
            await driver.close()
        for name in self.host.runners.names():
            await self.host.runners.stop(name, 2**62, StopPlan(grace_s=0.0))
        for process in self._processes:
            if process.poll() is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
            process.communicate()


@asynccontextmanager
async def made_bed() -> AsyncIterator[Bed]:
    with tempfile.TemporaryDirectory(prefix="bed-") as name, cable() as wire:
        bed = Bed(Path(name), wire)
        bed.directory.chmod(0o755)
        async with bed.host:
            try:
                yield bed
            finally:
                await bed.close()
