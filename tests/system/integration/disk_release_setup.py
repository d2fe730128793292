"""Setup that `test_disk_release.py` shares with other tests."""

import asyncio
import os
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

IDLE = "echo up; exec sleep 600"


@asynccontextmanager
async def namespace(
    script: str, *options: str, cpu: int | None = None
) -> AsyncIterator[asyncio.subprocess.Process]:
    affinity = () if cpu is None else ("taskset", "--cpu-list", str(cpu))
    command = (*affinity, "unshare", "--mount", *options, "sh", "-ec", script)
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    try:
        assert process.stdout is not None
        assert await process.stdout.readline() == b"up\n"
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


async def pin_namespace(script: str, pin: Path) -> None:
    """Create a mount namespace that has no process, and that only the mount at `pin` keeps.

    Linux pins only a namespace with a higher ID than the caller's, and 6.18 gives each CPU its own
    range of IDs. A new namespace from the CPU that created the caller's always has a higher ID.
    """
    await asyncio.to_thread(pin.touch)
    errors = []
    for cpu in sorted(os.sched_getaffinity(0)):
        async with namespace(script, cpu=cpu) as process:
            command = ("mount", "--bind", f"/proc/{process.pid}/ns/mnt", str(pin))
            done = await asyncio.to_thread(
                subprocess.run, command, capture_output=True, text=True, check=False, timeout=30
            )
        if done.returncode == 0:
            return
        errors.append(done.stderr)
    raise AssertionError(f"no CPU creates a namespace that can be pinned: {errors}")


def table(process: asyncio.subprocess.Process) -> str:
    """Return the mount table of a process. This fails if the process has ended."""
    return Path(f"/proc/{process.pid}/mountinfo").read_text()
