"""Setup that `test_disk_release.py` shares with other tests."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

IDLE = "echo up; exec sleep 600"


@asynccontextmanager
async def namespace(script: str, *options: str) -> AsyncIterator[asyncio.subprocess.Process]:
    process = await asyncio.create_subprocess_exec(
        *("unshare", "--mount", *options, "sh", "-ec", script), stdout=asyncio.subprocess.PIPE
    )
    try:
        assert process.stdout is not None
        assert await process.stdout.readline() == b"up\n"
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


def table(process: asyncio.subprocess.Process) -> str:
    """Return the mount table of a process. This fails if the process has ended."""
    return Path(f"/proc/{process.pid}/mountinfo").read_text()
