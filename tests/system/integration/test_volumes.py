"""Several volumes of one file on real loop devices and ext4: where they end, who uses them, and
that only the last one grows."""

import asyncio
import os
import subprocess
import sys
from pathlib import Path

import pytest

from reconciler.adapters.linux import loop_device
from reconciler.ports.host import HostError
from tests.support.resources.places import permit
from tests.system.integration.shared_disk_setup import HOLD, missing
from tests.system.integration.volumes_setup import MIB, SIZES, Disk
from tests.system.integration.volumes_setup import disk as disk

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(missing()), reason=missing() or "loop devices are there"),
]


def holding(path: Path) -> "subprocess.Popen[bytes]":
    return subprocess.Popen([sys.executable, "-c", HOLD, str(path)], stdout=subprocess.PIPE)


async def test_each_has_its_own_bytes_and_is_there_again(disk: Disk) -> None:
    for name, size in SIZES:
        assert loop_device.size_of(disk.device(name)) == size
    words = {"outer/a": "outer", "outer/inner/b": "inner", "last/c": "last"}
    for path, word in words.items():
        (disk.root / path).write_text(word)
    await disk.systems.unmount(disk.place, str(disk.file), 0.0)
    assert not disk.is_mounted()
    assert not (disk.root / "outer/inner").exists()
    await disk.mount()
    assert {path: (disk.root / path).read_text() for path in words} == words


async def test_users_of_each_are_ended(disk: Disk) -> None:
    programs = [holding(disk.root / path / "held") for path in ("outer/inner", "outer", "last")]
    try:
        for program in programs:
            assert program.stdout is not None
            assert program.stdout.readline() == b"up\n"
        await disk.systems.unmount(disk.place, str(disk.file), 0.2)
        assert not disk.is_mounted()
        for program in programs:
            assert await asyncio.to_thread(program.wait, 20) != 0
    finally:
        for program in programs:
            program.kill()
            program.communicate()


async def test_the_last_one_grows_with_the_file_and_no_other(disk: Disk) -> None:
    devices = {name: disk.device(name) for name, _ in SIZES}
    (disk.root / "last/c").write_text("last")
    os.truncate(disk.file, disk.size + 16 * MIB)
    volumes, file = disk.place.host.volumes, str(disk.file)
    assert await volumes.grow_device(devices["last"], file, 32 * MIB, permit())
    assert loop_device.size_of(devices["last"]) == 32 * MIB
    with pytest.raises(HostError, match=f"has {20 * MIB} bytes"):
        await volumes.grow_device(devices["outer"], file, 21 * MIB, permit())
    assert loop_device.size_of(devices["outer"]) == 20 * MIB
    # The list still says less: the room behind is for another one.
    await disk.systems.unmount(disk.place, file, 0.0)
    await disk.mount()
    assert loop_device.size_of(disk.device("last")) == 16 * MIB


def test_sectors_of_a_file_on_a_disk_with_large_ones_are_those_of_every_other(
    tmp_path: Path,
) -> None:
    """Newer kernels would take those of the disk, and a file system of before would not mount."""
    outer, directory = tmp_path / "outer", tmp_path / "mounted"
    outer.write_bytes(b"")
    os.truncate(outer, 64 * MIB)
    directory.mkdir()
    large = ["losetup", "--find", "--show", "--sector-size", "4096", str(outer)]
    disk = subprocess.check_output(large, text=True).strip()
    try:
        subprocess.run(["mkfs.ext4", "-q", disk], check=True)
        subprocess.run(["mount", disk, directory], check=True)
        file = directory / "inner"
        file.write_bytes(bytes(MIB))
        device, opened = loop_device.attach(str(file))
        try:
            queue = Path("/sys/block", Path(device).name, "queue")
            assert (queue / "logical_block_size").read_text().strip() == "512"
        finally:
            os.close(opened)
    finally:
        subprocess.run(["umount", "--lazy", directory], check=False)
        subprocess.run(["losetup", "--detach", disk], check=False)
