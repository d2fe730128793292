"""Identifies the file or device behind a path, and its data. Nothing here writes to a disk."""

import ctypes
import fcntl
import hashlib
import os
import stat
import struct
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from reconciler.mirror import content
from reconciler.mirror.blockfile import OsBlockFile

_DEVICE_IDS = ("dm/uuid", "md/uuid", "wwid", "device/wwid", "serial", "loop/backing_file")
_AT_FDCWD, _STATX_BTIME = -100, 0x800
_LOOP_GET_STATUS64 = 0x4C05
_HEAD = 1 << 20
_statx = getattr(ctypes.CDLL(None), "statx", None)


@dataclass(frozen=True, slots=True)
class Identity:
    """The identity of a disk.

    `medium` identifies the file or device across boots; "" if missing.

    `uuid` and `sequence` are those of its first file system, see `content.Superblock`.
    """

    medium: str = ""
    uuid: str = ""
    sequence: int = 0

    def continues(self, earlier: "Identity") -> bool:
        """Return whether this is the same disk as `earlier`.

        A disk that was reformatted or rolled back to an older state does not count as the same.
        """
        same_data = self.uuid == earlier.uuid and self.sequence >= earlier.sequence
        return self.medium == earlier.medium and (same_data or not earlier.uuid)


@contextmanager
def reading(path: str) -> Iterator[OsBlockFile]:
    """Open a disk read-only. Raises `OSError`."""
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    with closing(OsBlockFile(fd, direct=False)) as disk:
        # DRBD writes to its backing device without updating that device's page cache.
        os.posix_fadvise(fd, 0, _HEAD, os.POSIX_FADV_DONTNEED)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
        yield disk


def identify(path: str, *, raw: bool = False) -> Identity:
    """Return the identity of what is at `path` now. Raises `OSError`.

    A file system on a `raw` disk belongs to the disk's users, and does not identify it.
    """
    if not (medium := medium_of(path)) or raw:
        return Identity(medium)
    with reading(path) as disk:
        found = content.superblock(disk)
    return Identity(medium, found.seed or found.uuid, found.sequence) if found else Identity(medium)


def medium_of(path: str) -> str:
    """Return `Identity.medium` without reading the disk. Raises `OSError`."""
    try:
        found = Path(path).stat()
    except FileNotFoundError:
        return ""
    if not stat.S_ISBLK(found.st_mode):
        # Inode numbers are reused at once, and device numbers change between boots.
        return f"file {found.st_ino} {_birth(path)}"
    folder = Path(f"/sys/dev/block/{os.major(found.st_rdev)}:{os.minor(found.st_rdev)}").resolve()
    start = _text(folder / "start")
    ids = (_text((folder.parent if start else folder) / name) for name in _DEVICE_IDS)
    return f"device {next(filter(None, ids), path)} {start}".rstrip()


def fingerprint(path: str) -> str:
    """Return a digest that changes when an idle disk is mounted read-write or overwritten."""
    with reading(path) as disk:
        disk.flush()
        digest = hashlib.sha256(disk.read(0, _HEAD)).hexdigest()
    found = Path(path).stat()
    return f"{digest} {found.st_mtime_ns}" if stat.S_ISREG(found.st_mode) else digest


def loop_device_of(path: str) -> str | None:
    """Return a writable loop device that is backed by this file, if there is one."""
    found = Path(path).stat()
    for folder in Path("/sys/block").glob("loop*"):
        name = Path(_text(folder / "loop/backing_file")).name
        if name != Path(path).resolve().name or _text(folder / "ro") == "1":
            continue
        with suppress(OSError), Path("/dev", folder.name).open("rb") as device:
            info = fcntl.ioctl(device, _LOOP_GET_STATUS64, bytes(232))
            if struct.unpack_from("QQ", info) == (found.st_dev, found.st_ino):
                return f"/dev/{folder.name}"
    return None


def _birth(path: str) -> str:
    """Return the creation time of a file, or its real path where that is not recorded."""
    buffer = ctypes.create_string_buffer(256)
    failed = _statx is None or _statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, buffer)
    if failed or not struct.unpack_from("I", buffer)[0] & _STATX_BTIME:
        return os.path.realpath(path)
    seconds, nanoseconds = struct.unpack_from("qI", buffer, 80)
    return f"{seconds}.{nanoseconds:09}"


def _text(path: Path) -> str:
    try:
        return path.read_text(errors="replace").strip()
    except OSError:
        return ""
