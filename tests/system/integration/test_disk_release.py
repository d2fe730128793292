"""A disk is released only after its file system is written back and closed in every namespace."""

import asyncio
import shutil
import signal
from pathlib import Path

import pytest

from reconciler.adapters.linux import mount_release
from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver, clear
from reconciler.disks.device import is_taken
from reconciler.ports.driver import ResourceError
from reconciler.ports.host import HostError
from reconciler.resources._release import releasing_ocf_mount
from tests.support.resources.places import driver_of, permit
from tests.system.integration.disk_release_setup import IDLE, namespace, table
from tests.system.integration.shared_disk_setup import (
    device,
    driver,
    host,
    image,
    needs_loop_devices,
    resource,
    run,
)
from tests.system.integration.volumes_setup import Disk, disk

__all__ = ["device", "disk", "driver", "host", "image"]

pytestmark = [*needs_loop_devices, pytest.mark.long]


def is_closed(disk: Disk) -> bool:
    """Return whether every volume is clean in the file, as after a complete unmount."""
    volumes = (f"{disk.file}?offset={one.extent.offset}" for one in disk.systems.volumes)
    heads = [run("dumpe2fs", "-h", volume) for volume in volumes]
    return all("has_journal" in head and "needs_recovery" not in head for head in heads)


@pytest.mark.parametrize(
    ("script", "options"),
    [
        pytest.param(":", (), id="private"),
        pytest.param("mkdir {at}/v; mount --move {at}/last {at}/v", (), id="other-path"),
        pytest.param("mount --bind /dev/null $(command -v umount)", (), id="no-umount"),
        pytest.param("mount -t tmpfs cover {at}", (), id="hidden"),
        pytest.param(":", ("--map-root-user",), id="locked"),
    ],
)
async def test_an_inherited_mount_is_removed_and_its_process_lives(
    disk: Disk, script: str, options: tuple[str, ...]
) -> None:
    async with namespace(f"{script.format(at=disk.root)}; {IDLE}", *options) as daemon:
        assert not is_closed(disk)
        await disk.systems.unmount(disk.place, str(disk.file), 0.0)
        assert is_closed(disk)
        assert f"{disk.root}/outer" not in table(daemon)


@pytest.mark.parametrize(
    "script",
    [
        pytest.param("mkdir v; mount --move last v; exec 3>v/log", id="other-path"),
        pytest.param("exec 3>last/log; umount -l last", id="detached"),
        pytest.param("trap '' TERM; cd last", id="ignores-sigterm"),
        pytest.param(
            "mkdir v last/a last/b last/c; at=$PWD/last; "
            "mount -t overlay o -o lowerdir=$at/a,upperdir=$at/b,workdir=$at/c v; cd v",
            id="overlay",
        ),
    ],
)
async def test_a_user_in_another_namespace_is_ended(disk: Disk, script: str) -> None:
    async with namespace(f"cd {disk.root}; {script}; {IDLE}") as user:
        await disk.systems.unmount(disk.place, str(disk.file), 0.1)
        assert is_closed(disk)
        assert await user.wait() in (-signal.SIGTERM, -signal.SIGKILL)


async def test_a_frozen_file_system_is_closed(disk: Disk) -> None:
    run("fsfreeze", "--freeze", str(disk.root / "last"))
    await disk.systems.unmount(disk.place, str(disk.file), 0.0)
    assert is_closed(disk)


async def test_a_volume_that_was_unmounted_by_hand_is_not_mounted_twice(disk: Disk) -> None:
    async with namespace(IDLE):
        (disk.root / "last/orders").write_text("paid")
        run("umount", str(disk.root / "last"))
        await disk.systems.release_unmounted(disk.place, str(disk.file), 0.0)
        await disk.mount()
        assert (disk.root / "last/orders").read_text() == "paid"


async def test_closed_files_are_on_the_disk_even_if_the_stop_fails(
    driver: BoundDriver, tmp_path: Path, image: Path
) -> None:
    await driver.activate(permit())
    (tmp_path / "mnt/orders").write_text("paid in full")
    with (tmp_path / "mnt/held-by-the-agent").open("w"):
        with pytest.raises(ResourceError, match="cannot be unmounted"):
            await driver.deactivate(1)
        assert b"paid in full" in await asyncio.to_thread(image.read_bytes)


async def test_a_holder_that_cannot_be_ended_fails_the_release(disk: Disk) -> None:
    with (disk.root / "last/held-by-the-agent").open("w"):
        run("umount", "--lazy", str(disk.root / "last"))
        with pytest.raises(HostError, match="still in use"):
            await disk.systems.unmount(disk.place, str(disk.file), 0.0)


@pytest.mark.usefixtures("image")
@pytest.mark.parametrize("has_spec", [True, False])
async def test_a_shared_file_is_freed(tmp_path: Path, host: LinuxHost, has_spec: bool) -> None:
    bound = driver_of(resource(tmp_path), host)
    await bound.activate(permit())
    await bound.close()
    async with namespace(IDLE) as daemon:
        await (bound.deactivate(1) if has_spec else clear(host, "data", 1))
        assert str(tmp_path) not in table(daemon)


@pytest.mark.parametrize("is_stray", [True, False])
async def test_a_shared_disk_that_was_mounted_by_hand_is_freed(
    driver: BoundDriver, device: str, tmp_path: Path, is_stray: bool
) -> None:
    run("mount", "--mkdir", device, str(tmp_path / "mnt"))
    async with namespace(IDLE):
        await (driver.spec.stop_stray(driver.place, permit()) if is_stray else driver.deactivate(1))
        assert not is_taken(device)


@pytest.mark.parametrize("is_stray", [True, False])
async def test_a_copy_of_a_mount_that_was_unmounted_by_hand_is_found_and_freed(
    driver: BoundDriver, device: str, tmp_path: Path, is_stray: bool
) -> None:
    run("mount", "--mkdir", device, at := str(tmp_path / "mnt"))
    async with namespace(IDLE) as container:
        run("umount", at)
        stray = await driver.spec.find_stray(driver.place)
        assert stray.certain
        assert f"process {container.pid} " in stray.detail
        await (driver.spec.stop_stray(driver.place, permit()) if is_stray else driver.deactivate(1))
        assert not is_taken(device)
        assert await driver.spec.find_stray(driver.place) is None


async def test_the_user_of_a_lazily_detached_disk_is_reported(
    driver: BoundDriver, device: str, tmp_path: Path
) -> None:
    run("mount", "--mkdir", device, at := str(tmp_path / "mnt"))
    user = await asyncio.create_subprocess_exec("sleep", "600", cwd=at)
    try:
        run("umount", "--lazy", at)
        stray = await driver.spec.find_stray(driver.place)
        assert not stray.certain
        assert f"process {user.pid} " in stray.detail
    finally:
        user.kill()
        await user.wait()


async def test_another_disk_under_the_same_path_stays(driver: BoundDriver, tmp_path: Path) -> None:
    await driver.activate(permit())
    at = tmp_path / "mnt"
    script = f"mkdir {at}2; mount --move {at} {at}2; mount -t tmpfs theirs {at}; cd {at}"
    async with namespace(f"{script}; {IDLE}") as daemon:
        await driver.deactivate(1)
        assert "tmpfs theirs" in table(daemon)


async def test_the_mount_of_an_ocf_agent_is_freed(
    driver: BoundDriver, device: str, tmp_path: Path
) -> None:
    at = str(tmp_path / "mnt")
    run("mount", "--mkdir", device, at)
    async with namespace(IDLE), namespace(f"mount -t tmpfs cover {tmp_path}; {IDLE}"):
        async with releasing_ocf_mount(driver.place, {"device": device, "directory": at}, 120.0):
            run("umount", at)
        assert not is_taken(device)


@pytest.mark.parametrize("is_mounted_here", [True, False])
async def test_a_type_of_an_earlier_release_unmounts_in_another_namespace(
    host: LinuxHost, device: str, tmp_path: Path, is_mounted_here: bool
) -> None:
    at = str(tmp_path / "mnt")
    run("mount", "--mkdir", device, at)
    try:
        async with namespace(IDLE) as daemon:
            if not is_mounted_here:
                run("umount", at)
            await host.volumes.unmount_in(daemon.pid, device, 0.0)
            assert at not in table(daemon)
            assert is_taken(device) is is_mounted_here
    finally:
        await host.volumes.unmount(at, 0.0)


async def test_a_remote_mount_goes_everywhere_and_its_sibling_stays(
    host: LinuxHost, tmp_path: Path
) -> None:
    """The sibling shares the device number, as a second mount of one NFS export does."""
    ours, sibling = str(tmp_path / "ours"), str(tmp_path / "sibling")
    run("mount", "--mkdir", "-t", "tmpfs", "export", ours)
    run("mount", "--mkdir", "--bind", "--make-private", ours, sibling)
    run("mount", "--make-shared", ours)
    run("mount", "--mkdir", "--bind", ours, f"{ours}-bound")
    try:
        async with (
            namespace(f"exec 3>{ours}/log; {IDLE}") as writer,
            namespace(f"cd {sibling}; {IDLE}") as daemon,
        ):
            assert await host.remote_mounts.unmount(ours, 120.0, lazy=False) == ""
            assert f"{ours} " not in table(daemon)
            assert not run("findmnt", f"{ours}-bound")
            assert sibling in table(daemon)
            assert await writer.wait() == -signal.SIGTERM
    finally:
        run("umount", sibling)


@pytest.mark.parametrize("kind", ["xfs", "btrfs"])
async def test_other_file_systems_are_freed(host: LinuxHost, tmp_path: Path, kind: str) -> None:
    if not shutil.which(f"mkfs.{kind}") or not run("grep", kind, "/proc/filesystems"):
        pytest.skip(f"needs {kind}")
    run("truncate", "--size=320M", f"{tmp_path}/disk.img")
    run(f"mkfs.{kind}", "-q", f"{tmp_path}/disk.img")
    bound = driver_of(resource(tmp_path, file_system=kind), host)
    await bound.activate(permit())
    async with namespace(IDLE) as daemon, namespace(f"cd {tmp_path}/mnt; {IDLE}") as user:
        await bound.deactivate(1)
        assert str(tmp_path) not in table(daemon)
        assert await user.wait() == -signal.SIGTERM


async def test_a_busy_copy_that_receives_our_unmounts_does_not_block_them(
    driver: BoundDriver, tmp_path: Path, device: str
) -> None:
    """A container sees the host's tree under another path, with slave propagation."""
    run("mount", "--bind", "--make-shared", str(tmp_path), str(tmp_path))
    try:
        await driver.activate(permit())
        script = f"mount --rbind {tmp_path} /mnt; cd /mnt/mnt; {IDLE}"
        async with namespace(script, "--propagation=slave"):
            await driver.deactivate(1)
            assert not is_taken(device)
    finally:
        run("umount", "--lazy", str(tmp_path))


async def test_an_unrelated_overlay_under_the_same_path_stays(disk: Disk) -> None:
    at = disk.root / "last"
    script = (
        f"umount {at}; mount -t tmpfs theirs {at}; cd {at}; mkdir a b v; "
        f"mount -t overlay o -o lowerdir={at}/a:{at}/b v; cd v"
    )
    async with namespace(f"{script}; {IDLE}") as guest:
        await disk.systems.unmount(disk.place, str(disk.file), 0.0)
        assert f"{at}/v " in table(guest)


async def test_users_of_a_remote_mount_end_even_if_its_copies_stay(
    host: LinuxHost, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    at = str(tmp_path / "nas")
    run("mount", "--mkdir", "-t", "tmpfs", "export", at)
    monkeypatch.setattr(mount_release, "command", lambda **_: ("sh", "-c", "echo stuck; false"))
    async with namespace(f"cd {at}; {IDLE}") as user:
        assert await host.remote_mounts.unmount(at, 120.0, lazy=True) == "stuck"
        assert await asyncio.wait_for(user.wait(), 30) == -signal.SIGTERM
