"""Setup that `test_volumes.py` shares with other tests."""

import os
import subprocess
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.plugin import Place
from reconciler.ports.volumes import FileSystem
from reconciler.resources._file_systems import DiskVolume, FileSystems
from specs.volume_layout import layout
from tests.support.mirror.mirror_disk_setup import TEXT
from tests.support.resources.memory_disks import MemoryConsents
from tests.support.resources.places import driver_of, permit, resource_from

MIB = 1 << 20
SIZES = [("inner", 17 * MIB + 4096), ("outer", 20 * MIB), ("last", 16 * MIB)]


@dataclass
class Disk:
    place: Place
    file: Path
    systems: FileSystems
    root: Path

    @property
    def size(self) -> int:
        return self.file.stat().st_size

    async def mount(self) -> None:
        plan = Mock(data=str(self.file), shared=False)
        await self.systems.mount(self.place, permit(), plan, str(self.file), self.size)

    def device(self, name: str) -> str:
        at = self.root / {"inner": "outer/inner"}.get(name, name)
        return subprocess.check_output(["findmnt", "-n", "-o", "SOURCE", at], text=True).strip()

    def is_mounted(self) -> bool:
        return any(os.path.ismount(volume.directory) for volume in self.systems.volumes)


@pytest.fixture
async def disk(tmp_path: Path) -> AsyncIterator[Disk]:
    extents = layout(SIZES)
    directories = [tmp_path / "outer/inner", tmp_path / "outer", tmp_path / "last"]
    volumes = tuple(
        DiskVolume(extent, str(directory), FileSystem("ext4"))
        for extent, directory in zip(extents, directories, strict=True)
    )
    file = tmp_path / "disk"
    file.touch()
    os.truncate(file, extents[-1].end)
    async with LinuxHost(tmp_path / "run") as host:
        place = replace(driver_of(resource_from(TEXT), host).place, consents=MemoryConsents())
        made = Disk(place, file, FileSystems(volumes, "first"), tmp_path)
        try:
            await place.consents.begin("data", "web", 1)
            await made.mount()
            yield made
        finally:
            await made.systems.unmount(place, str(file), 0.0)
