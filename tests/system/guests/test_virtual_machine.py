"""Virtual machines on a real QEMU, with a tiny Linux inside."""

import asyncio
import json
import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.ports.driver import ResourceError, ResourceState
from tests.support.guests.guest import blank_disk
from tests.support.guests.marks import guest_test
from tests.support.resources.places import driver_of, permit, resource_from
from tests.system.guests.virtual_machine_setup import Machines, driver_document
from tests.system.guests.virtual_machine_setup import tiny as tiny

pytestmark = guest_test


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
    assert (found.healthy, found.reason) == (
        False,
        "no response from the guest's heartbeat within 1 s",
    )
    await machines.host.virtual_machines.ask("mail", "stop")
    found = await machines.sample(driver, "guest-agent", "1s")
    assert (found.healthy, found.reason) == (False, "the virtual machine is paused")
