"""Detects changes that other programs make to a side's disk while no engine writes to it.

The dirty bitmap does not cover such changes, so a resync would leave the sides different. An idle
side therefore keeps a fingerprint of its disk in the header: the *seal*. The engine removes the
seal before its own first write. If the seal does not match, the side's generation history is
erased, so that its data no longer counts as a copy of the mirror.
"""

import hashlib
import mmap
import os
import secrets
import stat
from dataclasses import replace

from reconciler.mirror.blockfile import open_uncached
from reconciler.mirror.header import Header
from reconciler.mirror.side import Disk

HEAD_BYTES = 1 << 20
"""Mounting or repairing a file system changes its superblock, which lies in this range."""

SAMPLE_BYTES = 64 << 10
"""Bytes read at each of the last written offsets, to detect a rollback to an earlier snapshot."""


def seal(disk: Disk) -> None:
    """Store a fingerprint (seal) of the disk in its header. Raises `OSError`.

    This applies only to a side that has a generation history and no seal yet.
    """
    header = disk.metadata.header
    if not header.fresh and not header.seal:
        offsets = sorted({offset - offset % SAMPLE_BYTES for offset in disk.last_writes})
        new = replace(header, seal=_fingerprint(disk, offsets))
        disk.metadata.save(seal=new.seal_without_time if disk.added.has_command else new.seal)


def sampled_offsets(header: Header) -> list[int]:
    """Return the disk offsets that were last written before the fingerprint was taken."""
    return [int(offset) for offset in header.seal.partition(":")[0].split()]


def drop_lineage_if_changed(disk: Disk) -> bool:
    """Return whether the disk differs from its stored fingerprint. Raises `OSError`.

    If it differs, the side's generation history is erased, so it counts as existing data that was
    never mirrored. The side is then neither promoted nor overwritten until an operator decides.
    """
    header = disk.metadata.header
    if not header.seal:
        return False
    _, digest, size, modified = header.seal.split(":")
    _, new_digest, new_size, new_modified = _fingerprint(disk, sampled_offsets(header)).split(":")
    # An engine enlarges an image when it opens it for a larger spec, which changes its time.
    if new_digest == digest and (new_size != size or new_modified == modified):
        return False
    new = Header(header.resource, header.size, secrets.token_hex(8), floor=header.floor)
    disk.metadata.replace(replace(new, consistent=header.consistent, discard=header.discard))
    return True


def _fingerprint(disk: Disk, offsets: list[int]) -> str:
    """Return "offsets:digest:size:modification time". The last two are 0 for a device."""
    digest, size = hashlib.blake2b(digest_size=16), disk.metadata.header.size
    fd = open_uncached(disk.opened_as)  # storage can be reset to a snapshot below the page cache
    try:
        os.fsync(fd)  # the seal must still match after a power loss
        with mmap.mmap(-1, HEAD_BYTES) as aligned, memoryview(aligned) as buffer:
            for offset, length in ((0, HEAD_BYTES), *((at, SAMPLE_BYTES) for at in offsets)):
                count = os.preadv(fd, [buffer[:length]], offset)
                digest.update(buffer[: min(count, size - offset)])
        found = os.fstat(fd)
    finally:
        os.close(fd)
    file = (found.st_size, found.st_mtime_ns) if stat.S_ISREG(found.st_mode) else (0, 0)
    return f"{' '.join(map(str, offsets))}:{digest.hexdigest()}:{file[0]}:{file[1]}"
