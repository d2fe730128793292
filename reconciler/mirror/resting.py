"""Reads the metadata of a mirror from a shared disk that no engine uses, without changing it.

Called by `reconciler.disks`, in a process that may hang.
"""

import errno
import mmap
import os
from pathlib import Path

from reconciler.mirror.blockfile import open_uncached
from reconciler.mirror.header import Header
from reconciler.mirror.metadata import Metadata
from reconciler.mirror.pages import SLOT


def look(path: Path | str) -> tuple[Header, int]:
    """Return an idle mirror's header, and the number of bytes that its peer may be missing.

    The read bypasses this server's caches, because another server may have written since. Raises
    `OSError`, and `MetadataDamaged` if the disk holds no mirror.
    """
    file = _ReadOnly(open_uncached(path))
    try:
        found = Metadata.open(file)
    finally:
        file.close()
    return found.header, found.dirty.count << found.geometry.block_shift


class _ReadOnly:
    """A read-only `BlockFile` that reads one slot at a time."""

    def __init__(self, fd: int) -> None:
        self._fd = fd
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        self._room = mmap.mmap(-1, SLOT)  # page-aligned, as direct I/O requires

    @property
    def size(self) -> int:
        return os.lseek(self._fd, 0, os.SEEK_END)

    def read(self, offset: int, length: int) -> bytes:
        found = os.preadv(self._fd, [memoryview(self._room)[:length]], offset)
        return self._room[:found].ljust(length, b"\0")

    view = read

    def write(self, offset: int, data: bytes | bytearray | memoryview) -> None:  # noqa: ARG002
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    def flush(self) -> None:
        """Do nothing, since nothing was written."""

    def is_blank(self) -> bool:
        return False

    def used(self, offset: int) -> tuple[int, int] | None:
        return (offset, self.size) if offset < self.size else None

    def resize(self, size: int) -> None:  # noqa: ARG002
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    def close(self) -> None:
        os.close(self._fd)
