"""How the driver of a mirrored disk lets it grow: in which order, and what it waits for."""

import asyncio
import resource
from collections.abc import Callable
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from reconciler.adapters.linux.growth import file_system_size
from reconciler.adapters.linux.mirrors import LinuxMirrors, _differ_in_size_only
from reconciler.binding import BoundDriver
from reconciler.mirror.bitmap import Bitmap
from reconciler.mirror.header import Header
from reconciler.mirror.metadata import Geometry, Metadata
from reconciler.mirror.opening import open_disk
from reconciler.mirror.secondary import Secondary
from reconciler.mirror.settings import SHARED_METADATA, Settings
from reconciler.mirror.side import Disk, grow
from reconciler.mirror.wire import Message, Op, to_json
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import EngineView
from reconciler.resources import _growing
from reconciler.resources._file_systems import FileSystems
from reconciler.resources.mirror_disk import MirrorDisk
from tests.reconciler.mirror.added_range_setup import zero
from tests.reconciler.mirror.recording import Recording
from tests.support.mirror.mirror_disk_setup import TEXT
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, expired, permit, resource_from

OLD, NEW = 256 << 20, 512 << 20


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> MemoryHost:
    monkeypatch.setattr(_growing, "POLL_INTERVAL_S", 0.01)
    monkeypatch.setattr(_growing, "RETRY_S", 0.01)
    monkeypatch.setattr(_growing, "REPORT_AFTER_S", 0.05)
    return MemoryHost()


async def running(host: MemoryHost, **details: object) -> BoundDriver:
    """Return a driver of the new size, which has adopted a disk of the old size."""
    old = driver_of(resource_from(TEXT), host)
    await old.activate(permit(5))
    await old.close()
    host.volumes.grown.clear()
    host.mirrors.details = dict(details)
    new = driver_of(resource_from(TEXT.replace("256MiB", "512MiB")), host)
    await new.activate(permit(5))
    return new


async def until(holds: Callable[[], bool]) -> None:
    async with asyncio.timeout(20):
        while not holds():  # noqa: ASYNC110 - what the driver changes tells nobody
            await asyncio.sleep(0.01)


def told(driver: BoundDriver) -> list[str]:
    return [name for name, _ in driver.place.events.events]  # type: ignore[attr-defined]


def reasons(driver: BoundDriver) -> list[str]:
    events = driver.place.events.events  # type: ignore[attr-defined]
    return [fields["reason"] for name, fields in events if name == "mirror_growth_waits"]


async def test_it_grows_while_it_is_used_once_the_other_side_has(host: MemoryHost) -> None:
    driver = await running(host, connected=True, peer_size=OLD)
    await until(lambda: bool(reasons(driver)))
    assert reasons(driver) == ["the disk on n2 has 256MiB, and must first grow to 512MiB"]
    assert host.mirrors.headers["data"].size == OLD
    host.mirrors.details["peer_size"] = NEW
    await until(lambda: ("/srv/data", NEW) in host.volumes.grown)
    assert host.mirrors.headers["data"].size == NEW
    assert told(driver)[-2:] == ["mirror_device_grown", "mirror_file_system_grown"]
    assert list(host.volumes.mounts) == ["/srv/data"]
    await driver.close()


async def test_it_grows_while_the_other_side_is_away(host: MemoryHost) -> None:
    driver = await running(host, connected=False, peer_size=0)
    await until(lambda: ("/srv/data", NEW) in host.volumes.grown)
    await driver.close()


async def test_what_another_owner_began_is_finished_after_a_failover(host: MemoryHost) -> None:
    driver = await running(host, connected=True, peer_size=NEW)
    host.volumes.growth_fails = "resize2fs: no"
    await until(lambda: bool(reasons(driver)))
    await driver.close()
    host.volumes.growth_fails = ""
    await driver.activate(permit(5))
    await until(lambda: ("/srv/data", NEW) in host.volumes.grown)
    await driver.close()


async def test_a_step_that_fails_is_told_once_and_tried_again(host: MemoryHost) -> None:
    driver = await running(host, connected=True, peer_size=NEW)
    host.volumes.growth_fails = "resize2fs: no"
    await until(lambda: reasons(driver) == ["resize2fs: no"])
    host.volumes.growth_fails = ""
    await until(lambda: ("/srv/data", NEW) in host.volumes.grown)
    await driver.close()


async def test_an_epoch_that_is_over_grows_nothing(host: MemoryHost) -> None:
    driver = await running(host, connected=True, peer_size=OLD)
    await driver.close()
    host.mirrors.details["peer_size"] = NEW
    spec = driver.spec
    assert isinstance(spec, MirrorDisk)
    systems = FileSystems(spec.disk_volumes())
    growing = _growing.Growing(driver.place, expired(5), spec._plan, systems)
    await growing.look()
    assert host.mirrors.headers["data"].size == OLD
    assert not host.volumes.grown
    growing.permit = permit(5)
    await growing.look()
    assert host.mirrors.headers["data"].size == NEW


async def test_the_side_that_follows_grows_by_itself(host: MemoryHost) -> None:
    old = driver_of(resource_from(TEXT), host)
    await old.prepare()
    new = driver_of(resource_from(TEXT.replace("256MiB", "512MiB")), host)
    task = asyncio.create_task(new.spec.follow(new.place))
    await until(lambda: host.mirrors.headers["data"].size == NEW)
    task.cancel()


def test_another_size_is_no_reason_to_start_an_engine_anew() -> None:
    assert _differ_in_size_only('{"size": 1, "port": 2}', '{"size": 2, "port": 2}')
    assert not _differ_in_size_only('{"size": 1, "port": 3}', '{"size": 2, "port": 2}')
    assert not _differ_in_size_only(None, '{"size": 2, "port": 2}')


def test_a_file_system_that_is_none_has_no_size(tmp_path: Path) -> None:
    blank = tmp_path / "blank"
    blank.write_bytes(bytes(1 << 17))
    for kind in ("ext4", "xfs", "btrfs", "raw"):
        assert file_system_size(blank, kind) == 0
    blank.write_bytes(b"XFSB")
    assert file_system_size(blank, "xfs") == 0


async def test_a_refusing_secondary_says_whether_it_still_follows(
    host: MemoryHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    driver = driver_of(resource_from(TEXT), host)
    await driver.prepare()
    monkeypatch.setattr(host.mirrors, "ask", AsyncMock(side_effect=HostError("data at byte 7")))
    following = _growing.Following(driver.place)
    for connected in (True, True, False, False):
        host.mirrors.details = {"connected": connected}
        await following.look("data", NEW)
    assert told(driver) == ["mirror_growth_waits", "mirror_not_following"]


def test_a_disk_that_several_servers_see_grows_behind_its_metadata(tmp_path: Path) -> None:
    path, old, new = tmp_path / "disk", 4 << 20, 8 << 20
    path.write_bytes(bytes(SHARED_METADATA) + bytes(old) + b"left" * (1 << 20))
    settings = Settings(
        resource="md",
        server="left",
        peer="right",
        data=str(path),
        metadata=str(path),
        size=old,
        directory=str(tmp_path),
        boot="b",
        port=1,
        listen=(),
        peers=(),
        key_file="",
        shared=True,
    )
    disk = open_disk(settings)
    disk.data.write(old - 4, b"last")
    with pytest.raises(OSError, match=f"data at byte {SHARED_METADATA + old} of {path}") as refusal:
        grow(disk, new)
    assert zero(str(refusal.value)) == 0
    assert grow(disk, new)
    assert not grow(disk, new)
    assert disk.data.read(old - 4, 8) == b"last\0\0\0\0"
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (2 * new, limits[1]))
    try:  # a file in memory could have any size
        with pytest.raises(OSError, match="large"):
            grow(disk, 1 << 50)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    found = open_disk(settings)
    assert (found.metadata.header.size, found.metadata.dirty.count) == (new, 0)
    assert found.data.size == new


def test_what_a_smaller_owner_did_not_copy_stays_different() -> None:
    """The following side has grown, and the serving side has not yet."""
    old, new = 1 << 20, 2 << 20
    data, file = Recording(bytearray(old)), Recording(bytearray(Geometry().file_size(old)))
    disk = Disk(data, Metadata.format(file, Header("md", old, "g1")), "b", file)
    data.content.extend(bytes(new - old))
    data.used = lambda offset: (offset, new) if offset < new else None  # type: ignore[method-assign]

    def device(size: int) -> None:
        """Do nothing: a device cannot change its size."""

    data.resize = device  # type: ignore[method-assign]
    assert grow(disk, new)
    assert set(disk.metadata.dirty) == set(range(16, 32))
    session = Secondary(disk, 1, "a", old)
    begin = {"generation": "g2", "inconsistent": True, "order_kept": False}
    for op, content in ((Op.BEGIN, begin), (Op.END, {"generation": "g2"})):
        assert session.apply(Message(op, memoryview(to_json(content)), 0, 1))
    assert set(Metadata.open(file).dirty) == set(range(16, 32))
    larger = Secondary(disk, 1, "a", new)
    for op, content in ((Op.BEGIN, begin), (Op.END, {"generation": "g2"})):
        assert larger.apply(Message(op, memoryview(to_json(content)), 0, 1))
    assert not Metadata.open(file).dirty.count


@given(st.integers(1, 200), st.data())
def test_runs_of_bits_are_set_and_unset_as_single_ones_are(
    length: int, data: st.DataObject
) -> None:
    first, end = sorted(data.draw(st.tuples(*[st.integers(0, length)] * 2)))
    bits = data.draw(st.sets(st.integers(0, length - 1)))
    found = Bitmap(length)
    found.add(bits)
    found.add_run(first, end)
    assert set(found) == bits | set(range(first, end))
    assert found.count == len(set(found))
    found.clear_below(end)
    assert set(found) == {bit for bit in bits if bit >= end}
    assert found.count == len(set(found))


@pytest.mark.parametrize("is_new", [False, True])
async def test_an_older_engine_does_not_grow_on_a_device(host: MemoryHost, is_new: bool) -> None:
    driver = await running(host, room=NEW, checks_growth=is_new)
    events = driver.place.events.events
    try:
        await until(lambda: bool(host.volumes.grown) or "before the upgrade" in str(events))
        assert (await host.mirrors.view("data")).header.size == (NEW if is_new else OLD)
    finally:
        await driver.close()


async def test_the_zeroing_command_of_a_killed_engine_ends_with_its_mirror(tmp_path: Path) -> None:
    (link := tmp_path / "mirrors/data/added-1048576").parent.mkdir(parents=True)
    link.symlink_to("/dev/null")
    await LinuxMirrors(tmp_path, None, "boot").quit("data")
    assert not link.is_symlink()


async def test_a_secondary_does_not_outgrow_an_older_primary(host: MemoryHost) -> None:
    place, ask = driver_of(resource_from(TEXT), host).place, AsyncMock(return_value={})
    host.mirrors.ask = ask
    for is_older in (True, False):
        details = {"room": NEW, "checks_growth": True, "follows_older_engine": is_older}
        view = EngineView(False, 0, "", False, "", Header("data", OLD, "g1"), "boot", details)
        host.mirrors.view = AsyncMock(return_value=view)
        await _growing.Following(place).look("data", NEW)
        assert ask.called is not is_older
