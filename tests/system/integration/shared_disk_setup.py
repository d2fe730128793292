"""Setup that `test_shared_disk.py` shares with other tests."""

import os
import shutil
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver
from reconciler.resources.shared_disk import SharedDisk
from specs.resource import Resource
from tests.support.resources.places import driver_of, resource_from

TEXT = """\
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: data}}
spec:
  group: web
  type: shared-disk
  {disk}
  reservation: none
  mountPoint: {at}
  unmountGrace: 200ms
"""
HOLD = "import sys, time; f = open(sys.argv[1], 'w'); print('up', flush=True); time.sleep(600)"


def missing() -> str:
    if os.geteuid() != 0:
        return "needs root"
    if not Path("/dev/loop-control").exists():
        return "needs loop devices"
    for program in ("mkfs.ext4", "e2fsck", "losetup", "mount"):
        if shutil.which(program, path="/usr/sbin:/sbin:/usr/bin:/bin") is None:
            return f"needs {program}"
    return ""


needs_loop_devices = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(missing()), reason=missing() or "loop devices are there"),
]


def run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=30)
    assert done.returncode in (0, 1), done.stderr
    return done.stdout.strip()


@pytest.fixture
def image(tmp_path: Path) -> Path:
    path = tmp_path / "disk.img"
    path.touch()
    os.truncate(path, 32 << 20)
    run("mkfs.ext4", "-q", "-F", str(path))
    return path


@pytest.fixture
def device(image: Path) -> Iterator[str]:
    node = run("losetup", "--find", "--show", str(image))
    yield node
    while run("findmnt", "-n", "-o", "TARGET", "-S", node):
        run("umount", node)
    run("losetup", "--detach", node)


@pytest.fixture
async def host(tmp_path: Path) -> AsyncIterator[LinuxHost]:
    async with LinuxHost(tmp_path / "run") as made:
        yield made


def resource(tmp_path: Path, device: str = "", **fields: Any) -> Resource:
    disk = f"device: {device}\n  allowUnstableName: true" if device else "file: FILE"
    disk = disk.replace("FILE", str(tmp_path / "disk.img"))
    found = resource_from(TEXT.format(disk=disk, at=tmp_path / "mnt"))
    assert isinstance(found.spec, SharedDisk)
    return found.model_copy(update={"spec": found.spec.model_copy(update=fields)})


@pytest.fixture
async def driver(tmp_path: Path, device: str, host: LinuxHost) -> AsyncIterator[BoundDriver]:
    bound = driver_of(resource(tmp_path, device), host)
    yield bound
    await bound.close()
    await bound.deactivate(99)
