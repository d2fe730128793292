"""Who uses a mount: never somebody who has another disk under the same name."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from reconciler.adapters.linux import mount_table

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root"),
]


@asynccontextmanager
async def in_a_container(script: str) -> AsyncIterator[asyncio.subprocess.Process]:
    process = await asyncio.create_subprocess_exec(
        *("unshare", "--mount", "--propagation", "private"),
        *("sh", "-c", f"{script}; echo up; exec sleep 600"),
        stdout=asyncio.subprocess.PIPE,
    )
    try:
        assert process.stdout is not None
        assert await process.stdout.readline() == b"up\n"
        yield process
    finally:
        process.kill()
        await process.wait()


@pytest.fixture
async def disk(tmp_path: Path) -> AsyncIterator[Path]:
    directory = tmp_path / "mnt"
    directory.mkdir()
    for words in (("mount", "-t", "tmpfs", "tmpfs"), ("umount",)):
        process = await asyncio.create_subprocess_exec(*words, str(directory))
        assert await process.wait() == 0
        if words[0] == "mount":
            yield directory


async def test_the_same_name_in_a_container_is_another_disk(disk: Path) -> None:
    async with in_a_container(f"mount -t tmpfs tmpfs {disk}; cd {disk}") as other:
        assert other.pid not in list(mount_table.users(str(disk)))


async def test_a_copy_of_the_mount_in_a_container_is_the_same_disk(disk: Path) -> None:
    async with in_a_container(f"cd {disk}") as other:
        assert other.pid in list(mount_table.users(str(disk)))
