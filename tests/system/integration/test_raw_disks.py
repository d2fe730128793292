"""Disks without a file system on real loop devices: their paths, their users and their release."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from reconciler.adapters.linux.emergency import kill_list
from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver, clear, leftovers
from reconciler.disks.release import loop_devices
from reconciler.ports.driver import ResourceError, ResourceState
from reconciler.ports.host import HostError
from reconciler.pulse.emergency import check_entry, end_all
from tests.support.resources.places import driver_of, permit
from tests.system.integration.shared_disk_setup import device as device
from tests.system.integration.shared_disk_setup import host as host
from tests.system.integration.shared_disk_setup import image as image
from tests.system.integration.shared_disk_setup import needs_loop_devices, resource, run

pytestmark = needs_loop_devices

MIB = 1 << 20
HOLD = (
    "import sys, time; f = open(sys.argv[1], sys.argv[2], buffering=0); f.seek(1 << 22); "
    "f.writable() and f.write(b'cached'); print('up', flush=True); time.sleep(600)"
)
MAP = (
    "import mmap, os, sys, time; f = open(sys.argv[1], sys.argv[2]); "
    "m = mmap.mmap(f.fileno(), 4096); os.closerange(3, 99); print('up', flush=True); "
    "time.sleep(600)"
)


def raw_driver(tmp_path: Path, device: str, host: LinuxHost) -> BoundDriver:
    fields = {"file_system": "none", "mount_point": None, "stop_timeout": 20.0}
    return driver_of(resource(tmp_path, device, **fields), host)


@pytest.fixture
async def driver(tmp_path: Path, device: str, host: LinuxHost) -> AsyncIterator[BoundDriver]:
    bound = raw_driver(tmp_path, device, host)
    yield bound
    await bound.deactivate(99)


@pytest.fixture
def path(host: LinuxHost) -> str:
    return host.disks.raw.path("data", "")


async def user_of(path: str, mode: str = "r+b", program: str = HOLD) -> asyncio.subprocess.Process:
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", program, path, mode, stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    assert await process.stdout.readline() == b"up\n"
    return process


def read(path: str | Path, at: int = 0, count: int = -1) -> bytes:
    with Path(path).open("rb") as opened:
        opened.seek(at)
        return opened.read(count)


def exists(path: str) -> bool:
    return os.path.lexists(path)


async def test_a_physical_volume_is_offered_unchanged(
    driver: BoundDriver, device: str, image: Path, path: str
) -> None:
    with Path(device).open("r+b") as opened:  # noqa: ASYNC230
        opened.write(bytes(512) + b"LABELONE" + bytes(16) + b"LVM2 001")
    before = read(device)
    await driver.activate(permit(3))
    assert (await driver.observe()).state is ResourceState.ACTIVE
    assert read(path) == before
    await driver.deactivate(3)
    assert (exists(path), loop_devices(device), read(image) == before) == (False, [], True)


@pytest.mark.parametrize("by_path", [True, False])
async def test_a_writer_is_ended_and_its_data_is_on_the_disk(
    driver: BoundDriver, device: str, image: Path, path: str, by_path: bool
) -> None:
    await driver.activate(permit(3))
    reader, writer = await user_of(device, "rb"), await user_of(path if by_path else device)
    try:
        await driver.deactivate(3)
        assert (await writer.wait(), reader.returncode) == (-15, None)
        assert read(image, 4 * MIB, 6) == b"cached"
    finally:
        reader.kill()
        await reader.wait()


async def test_a_holder_that_cannot_be_found_fails_every_stop(
    driver: BoundDriver, host: LinuxHost, path: str
) -> None:
    await driver.activate(permit(3))
    holder = await user_of(path, program=MAP)
    try:
        with pytest.raises(ResourceError, match="is still held on this server"):
            await driver.deactivate(3)
        assert not exists(path)
        assert (await driver.observe()).state is ResourceState.PARTIAL
        with pytest.raises(HostError, match="is still held on this server"):
            await clear(host, "data", 3)
    finally:
        holder.kill()
        await holder.wait()
    await driver.deactivate(3)
    assert await leftovers(host) == {}


async def test_a_mount_and_a_loop_device_on_top_are_removed(
    driver: BoundDriver, device: str, path: str, tmp_path: Path
) -> None:
    await driver.activate(permit(3))
    run("losetup", "--find", "--read-only", path)
    run("mount", "--mkdir", path, str(tmp_path / "mnt"))
    assert run("findmnt", str(tmp_path / "mnt"))
    assert (await driver.observe()).state is ResourceState.ACTIVE
    await driver.deactivate(3)
    assert (run("findmnt", str(tmp_path / "mnt")), loop_devices(device)) == ("", [])


async def test_the_next_agent_adopts_it_and_clears_it_without_a_spec(
    driver: BoundDriver, device: str, path: str, tmp_path: Path
) -> None:
    await driver.activate(permit(3))
    user = await user_of(path)
    async with LinuxHost(tmp_path / "run") as restarted:
        adopted = raw_driver(tmp_path, device, restarted)
        await adopted.activate(permit(3))
        await adopted.close()
        await clear(restarted, "data", 2)
        assert (exists(path), user.returncode) == (True, None)
        await clear(restarted, "data", 3)
    assert (await user.wait(), exists(path), loop_devices(device)) == (-15, False, [])


async def test_the_dead_man_removes_the_path(
    driver: BoundDriver, device: str, host: LinuxHost, path: str
) -> None:
    await driver.activate(permit(3))
    (entry,) = await kill_list(host, lambda _: {})
    check_entry(entry)
    assert [outcome.error for outcome in end_all([entry])] == [""]
    assert not exists(path)
    assert (await driver.observe()).state is ResourceState.PARTIAL
    await driver.activate(permit(3))
    assert (exists(path), len(loop_devices(device))) == (True, 1)


async def test_a_loop_device_that_went_to_another_file_is_left_alone(
    host: LinuxHost, image: Path, path: str
) -> None:
    raw = host.disks.raw
    await raw.offer("data", "", str(image), permit(), offset=MIB, size=2 * MIB)
    assert read(path) == read(image, MIB, 2 * MIB)
    node = raw.all()["data"][0].node
    run("losetup", "--detach", node)
    other = run("losetup", "--find", "--show", str(image))
    try:
        assert not raw.all()["data"][0].usable
        await raw.withdraw("data", "", 0.0, 20.0)
        assert loop_devices(str(image)) == [other]
    finally:
        run("losetup", "--detach", other)
