"""Reads a range of a disk in short steps to find data (`Volumes.scan`)."""

import asyncio
import errno
import mmap
import os
import time
from contextlib import closing

from reconciler.adapters.linux.blank import LOOK_TIMEOUT_S
from reconciler.mirror.blank_scan import BLOCK, BlankScan
from reconciler.mirror.blockfile import OsBlockFile, open_uncached
from reconciler.mirror.content import MIB
from reconciler.ports.host import HostError
from reconciler.ports.volumes import Scanned

STEP_S = 0.25
CLOSE_S = 2.0


async def scan(disk: str, begin: int, end: int | None) -> Scanned:
    """Scan the next part of a disk range for nonzero bytes. Raises `HostError`."""
    step = asyncio.ensure_future(asyncio.to_thread(_step, disk, begin, end))
    step.add_done_callback(lambda done: done.cancelled() or done.exception())
    try:
        await asyncio.wait({step}, timeout=LOOK_TIMEOUT_S)
    except asyncio.CancelledError:
        # A stop follows, which must not find the disk open.
        await asyncio.wait({step}, timeout=CLOSE_S)
        raise
    if not step.done():
        raise HostError(f"{disk} does not answer")
    try:
        return step.result()
    except OSError as error:
        raise HostError(f"{disk} cannot be read: {error.strerror}") from error


def _step(path: str, begin: int, end: int | None) -> Scanned:
    deadline = time.monotonic() + STEP_S
    with closing(_Uncached(path)) as disk:
        if end is not None and end > disk.size:
            raise OSError(errno.EIO, f"the disk ends before byte {end}")
        found = BlankScan(disk.size if end is None else end, begin)
        found.advance(disk, MIB)
        while not found.is_finished and time.monotonic() < deadline:
            found.advance(disk, MIB)
    return Scanned(found.offset, found.size, found.found_at if found.found else None)


class _Uncached(OsBlockFile):
    """Reads with direct I/O, since the page cache does not show what another server has written."""

    def __init__(self, path: str) -> None:
        fd = open_uncached(path)
        try:
            super().__init__(fd, direct=False)
            self._buffer = memoryview(mmap.mmap(-1, MIB + 2 * BLOCK))
        except OSError:
            os.close(fd)
            raise

    def view(self, offset: int, length: int) -> memoryview:
        skip = offset % BLOCK
        aligned = -(-(skip + length) // BLOCK) * BLOCK
        if os.preadv(self._fd, [self._buffer[:aligned]], offset - skip) < skip + length:
            raise OSError(errno.EIO, f"a read at byte {offset} was incomplete")
        return self._buffer[skip : skip + length]
