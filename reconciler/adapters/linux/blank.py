"""Checks quickly whether a disk looks blank. Before mkfs may run, `zero_scan` reads all of it.

A disk is blank if it has zeros wherever file systems, partition tables, RAID, LVM and encryption
keep a signature or a copy of one, and `blkid` finds no signature. A disk that has lost only its
beginning is damaged, not blank: its data can often be saved.
"""

import asyncio
import os
from dataclasses import dataclass

from reconciler.adapters.linux.command import run
from reconciler.mirror.signature_places import places_of
from reconciler.patience import awake_timeout
from reconciler.ports.host import HostError

LOOK_TIMEOUT_S = 20.0
_NOTHING_FOUND = 2
"""The exit code of blkid if it finds no signature. It counts only after the disk was read, too."""

_UNCLEAR = "something unclear"
"""Exit code of blkid for several signatures or an error. The disk then does not count as blank."""

_FIRST = 128 << 10
"""A disk in use is recognised within these bytes, so only they are read at each start."""


@dataclass(frozen=True, slots=True)
class Content:
    """What was found on a disk.

    `signature` is for example "ext4", "LVM2_member" or "gpt". `trace` is the offset of the first
    byte that is not zero. A blank disk has neither.
    """

    signature: str = ""
    trace: int | None = None

    @property
    def is_blank(self) -> bool:
        return not self.signature and self.trace is None


async def is_blank(device: str) -> bool:
    """Return whether the device is blank. Raises `HostError` if that is unknown."""
    if await _traced(device, _FIRST) is not None:
        return False
    return (await content(device)).is_blank


async def content(device: str) -> Content:
    """Return what is on the device. Raises `HostError` if it cannot be read."""
    trace = await _traced(device)
    return Content(await _signature(device), trace)


async def signatures(device: str) -> list[str]:
    """Return what `blkid` clearly recognizes on the device. Raises `HostError`."""
    found = await _signature(device)
    return [] if found == _UNCLEAR else found.split()


async def _signature(device: str) -> str:
    code, output = await run(
        ["blkid", "-p", "-s", "TYPE", "-s", "PTTYPE", "-o", "value", device], LOOK_TIMEOUT_S
    )
    if code not in (0, _NOTHING_FOUND):
        return _UNCLEAR
    return " ".join(output.split()) or _UNCLEAR if code == 0 else ""


async def explained(error: HostError, device: str, kind: str) -> HostError:
    """Return a clearer error if the disk is unusable because it holds unexpected data."""
    try:
        found = await content(device)
    except HostError:
        return error
    output = error.output or str(error)
    if found.signature and found.signature not in (kind, _UNCLEAR, "ext2", "ext3"):
        return HostError(f"{device} holds {found.signature}, not {kind}", output)
    if not found.signature and found.trace is not None:
        text = f"{error}; {device} has data at byte {found.trace}, so it is not formatted"
        return HostError(text, output)
    return error


async def _traced(device: str, limit: int | None = None) -> int | None:
    try:
        async with awake_timeout(LOOK_TIMEOUT_S):
            return await asyncio.to_thread(first_trace, device, limit)
    except TimeoutError:
        raise HostError(f"{device} does not answer") from None
    except OSError as error:
        raise HostError(f"{device} cannot be read: {error.strerror}") from error


def first_trace(device: str, limit: int | None = None) -> int | None:
    """Return the offset of the first byte that is not zero, or None. Raises `OSError`.

    This reads only the places where signatures are stored, or the first `limit` bytes if a limit is
    given.
    """
    descriptor = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        size = os.lseek(descriptor, 0, os.SEEK_END)
        places = ((0, limit),) if limit is not None else places_of(size)
        for offset, length in places:
            data = os.pread(descriptor, min(length, size - offset), offset)
            if rest := data.lstrip(b"\0"):
                return offset + len(data) - len(rest)
    finally:
        os.close(descriptor)
    return None
