"""Virtual machines on a real QEMU, with a tiny Linux inside."""

import asyncio
import json
import os
import signal
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver
from reconciler.plugin import Site
from reconciler.ports.driver import ResourceError, ResourceState
from reconciler.ports.probes import Sample
from specs.loading.load import Source, load
from tests.guests.guest import TOOLS, blank_disk, why_not
from tests.guests.marks import guest_test
from tests.guests.tiny import make_initramfs, make_qemu
from tests.resources.places import REGISTRY, Answers, driver_of, permit, resource_from

pytestmark = guest_test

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


@pytest.fixture
async def machines(tiny: Path, tmp_path: Path) -> AsyncIterator[Machines]:
    async with LinuxHost(tmp_path) as host:
        made = Machines(host, tiny)
        yield made
        for driver in made.drivers:
            driver.spec = driver.spec.model_copy(update={"stop_timeout": 5.0})
            await driver.deactivate(2**62)


async def test_it_runs_until_its_power_button_is_pressed(
    machines: Machines, tmp_path: Path
) -> None:
    image = blank_disk(tmp_path / "disk", 1 << 20)
    driver = machines.make(disks=[{"image": str(image)}])
    await driver.activate(permit(3))
    observed = await driver.observe()
    assert (observed.state, observed.epoch) == (ResourceState.ACTIVE, 3)
    await machines.until_up()
    assert "start 1" in machines.console()
    await driver.deactivate(3)
    assert "power button" in machines.console()
    assert (await driver.observe()).state is ResourceState.INACTIVE


async def test_a_deaf_guest_is_killed_in_time(machines: Machines) -> None:
    driver = machines.make(words="deaf", stopTimeout="3s")
    await driver.activate(permit())
    await machines.until_up()
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE


async def test_its_end_and_a_pause_by_hand_are_noticed_at_once(machines: Machines) -> None:
    driver = machines.make()
    await driver.activate(permit())
    await driver.observe()
    woken = asyncio.ensure_future(driver.changed())
    await asyncio.sleep(0.5)
    await machines.host.virtual_machines.ask("mail", "stop")
    await asyncio.wait_for(woken, 15)
    assert (await driver.observe()).reason == "the machine is paused"
    pid = int((await driver.observe()).details["pid"])
    os.kill(pid, signal.SIGKILL)
    await asyncio.wait_for(driver.changed(), 15)
    assert (await driver.observe()).reason == "QEMU was ended by SIGKILL"


async def test_the_next_agent_finds_it_again(machines: Machines, tmp_path: Path) -> None:
    driver = machines.make()
    await driver.activate(permit(2))
    pid = (await driver.observe()).details["pid"]
    async with LinuxHost(tmp_path) as other:
        again = driver_of(resource_from(json.dumps(driver_document(driver))), other)
        await again.activate(permit(2))
        observed = await again.observe()
        assert (observed.state, observed.details["pid"]) == (ResourceState.ACTIVE, pid)
        await again.close()


async def test_an_image_that_another_machine_uses_is_refused(
    machines: Machines, tmp_path: Path
) -> None:
    disks = [{"image": str(blank_disk(tmp_path / "disk", 1 << 20))}]
    await machines.make(disks=disks).activate(permit())
    with pytest.raises(ResourceError, match="Is another process using the image"):
        await machines.make("other", disks=disks).activate(permit())


async def test_its_guest_gives_signs_of_life_until_it_hangs(machines: Machines) -> None:
    driver = machines.make(words="agent beats=20")
    await driver.activate(permit())
    await machines.until_up()
    assert (await machines.sample(driver, "none")).healthy
    assert (await machines.sample(driver, "heartbeat")).healthy
    found = await machines.sample(driver, "guest-agent", "30s")
    assert found.healthy, found.reason
    await asyncio.sleep(5)
    await machines.sample(driver, "heartbeat")
    found = await machines.sample(driver, "heartbeat", "1s")
    assert (found.healthy, found.reason) == (False, "no sign of the guest's heartbeat within 1 s")
    await machines.host.virtual_machines.ask("mail", "stop")
    found = await machines.sample(driver, "guest-agent", "1s")
    assert (found.healthy, found.reason) == (False, "the machine is paused")
