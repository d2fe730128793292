"""Setup that `test_virtual_machine.py` shares with other tests."""

import asyncio
import json
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver
from reconciler.plugin import Site
from reconciler.ports.probes import Sample
from specs.loading.load import Source, load
from tests.support.guests.guest import TOOLS, why_not
from tests.support.guests.tiny import make_initramfs, make_qemu
from tests.support.resources.places import REGISTRY, Answers, driver_of, resource_from

BOOT_S = 120


@dataclass
class Machines:
    """Virtual machines of one test; all are ended with it."""

    host: LinuxHost
    directory: Path
    drivers: list[BoundDriver] = field(default_factory=list)

    def make(self, name: str = "mail", words: str = "", **fields: object) -> BoundDriver:
        """Return the driver of a tiny guest. `words` are for its `tiny-init`."""
        tiny = ["-kernel", str(TOOLS / "kernel"), "-initrd", str(self.directory / "initramfs")]
        line = f"console=ttyS0 quiet panic=-1 {words}"
        spec = {
            "group": "mail",
            "type": "virtual-machine",
            "memory": "128MiB",
            "program": str(self.directory / "qemu"),
            "arguments": [*tiny, "-append", line],
            **fields,
        }
        document = {
            "apiVersion": "clusterctl/v1",
            "kind": "Resource",
            "metadata": {"name": name},
            "spec": spec,
        }
        driver = driver_of(resource_from(json.dumps(document)), self.host)
        self.drivers.append(driver)
        return driver

    def console(self, name: str = "mail") -> str:
        return self.host.runners.log_tail(name, 100_000)

    async def until_up(self, name: str = "mail") -> None:
        await until(lambda: "guest is up" in self.console(name), lambda: self.console(name))

    async def sample(self, driver: BoundDriver, sign: str, timeout: str = "2s") -> Sample:
        """Return one sample of a monitor of this machine."""
        name = driver.place.name
        spec = {"type": "vmw", "target": f"resource/{name}", "resource": name, "sign": sign}
        document = {
            "apiVersion": "clusterctl/v1",
            "kind": "Monitor",
            "metadata": {"name": "guest"},
            "spec": {**spec, "timeout": timeout},
        }
        source = Source("test.yaml", json.dumps(document).encode())
        (monitor,) = load([source], REGISTRY).monitors.values()
        resource = resource_from(json.dumps(driver_document(driver)))
        site = Site("guest", "n1", self.host, Answers(), {name: resource})
        return await monitor.spec.sample(site)  # type: ignore[attr-defined, no-any-return]


def driver_document(driver: BoundDriver) -> dict[str, object]:
    return {
        "apiVersion": "clusterctl/v1",
        "kind": "Resource",
        "metadata": {"name": driver.place.name},
        "spec": driver.spec.to_json(),
    }


async def until(holds: Callable[[], bool], said: Callable[[], str]) -> None:
    deadline = time.monotonic() + BOOT_S
    while not holds():
        assert time.monotonic() < deadline, said()[-2000:]
        await asyncio.sleep(0.05)


@pytest.fixture(scope="module")
def tiny(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if reason := why_not():
        pytest.skip(reason)
    directory = tmp_path_factory.mktemp("tiny")
    make_qemu(directory)
    make_initramfs(directory, agent=True)
    return directory
