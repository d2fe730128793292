"""Detects changes that other programs make to a side's disk while no engine writes to it.

The dirty bitmap does not cover such changes, so a resync would leave the sides different. An idle
side therefore keeps a fingerprint of its disk in the header: the *seal*. The engine removes it
before its own first write. A side whose seal does not match loses its lineage.
"""

import hashlib
import os
import secrets
import stat
from collections.abc import Iterable
from dataclasses import replace

from reconciler.mirror.header import Header
from reconciler.mirror.side import Disk

HEAD_BYTES = 1 << 20
"""Mounting or repairing a file system changes its superblock, which lies in this range."""

SAMPLE_BYTES = 64 << 10
"""Read at each of the last writes, which a snapshot that was taken earlier does not contain."""


def seal(disk: Disk, path: str) -> None:
    """Store the fingerprint of a side that has a lineage and no seal yet. Raises `OSError`."""
    header = disk.metadata.header
    if not header.fresh and not header.seal:
        disk.metadata.save(seal=_fingerprint(path, header.size, sorted(set(disk.last_writes))))


def drop_lineage_if_changed(disk: Disk, path: str) -> bool:
    """Compare the disk with its seal, and return whether it has changed. Raises `OSError`.

    A changed side counts as existing data that was never mirrored. It is neither served nor
    overwritten until an operator decides.
    """
    header = disk.metadata.header
    if not header.seal:
        return False
    offsets, digest, size, modified = header.seal.split(":")
    now = _fingerprint(path, header.size, map(int, offsets.split())).split(":")
    # An engine enlarges an image when it opens it for a larger spec, which changes its time.
    if now[1] == digest and (now[2] != size or now[3] == modified):
        return False
    new = Header(header.resource, header.size, secrets.token_hex(8))
    disk.metadata.replace(replace(new, floor=header.floor, discard=header.discard))
    return True


def _fingerprint(path: str, size: int, offsets: Iterable[int]) -> str:
    """Return "offsets:digest:size:modification time". The last two are 0 for a device."""
    offsets, digest = list(offsets), hashlib.blake2b(digest_size=16)
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        os.fsync(fd)  # the seal must still match after a power loss
        # Storage can be reset below the page cache. Dropping a range would keep large folios.
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
        for offset, length in ((0, HEAD_BYTES), *((at, SAMPLE_BYTES) for at in offsets)):
            digest.update(os.pread(fd, min(length, size - offset), offset))
        found = os.fstat(fd)
    finally:
        os.close(fd)
    file = (found.st_size, found.st_mtime_ns) if stat.S_ISREG(found.st_mode) else (0, 0)
    return f"{' '.join(map(str, offsets))}:{digest.hexdigest()}:{file[0]}:{file[1]}"
