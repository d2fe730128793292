"""Manages loop devices with direct I/O, using ioctl calls.

Each device detaches itself when its last user closes it, unless `keep` was called.
"""

import asyncio
import fcntl
import os
import stat
import struct
from contextlib import suppress
from pathlib import Path

_CTL_GET_FREE, _CONFIGURE = 0x4C82, 0x4C0A
_AUTOCLEAR, _DIRECT_IO = 4, 16
# struct loop_config: fd, block size, then struct loop_info64 (flags, file name), then reserved
_CONFIG = struct.Struct("<IIQQQQQIIII64s64s32sQQ64x")
_SET_CAPACITY, _BLKGETSIZE64 = 0x4C07, 0x80081272
_SET_STATUS64, _BLKSSZGET = 0x4C04, 0x1268
_STATUS = struct.Struct("<24xQQ12xI176x")  # struct loop_info64: offset, size limit, flags
_MAJOR = 7
_TRIES = 20
_LARGEST_KIB = 1024
_SECTOR = 512
"""The sector size of every device on a file, whatever the file is on and whichever kernel runs. A
file system with smaller sectors than its device cannot be mounted."""


def attach(file: str, *, alone: bool = False, offset: int = 0, size: int = 0) -> tuple[str, int]:
    """Attach a file to a loop device, and return the device's path and an open descriptor.

    Close the descriptor only after the device is mounted or opened elsewhere, or the device
    detaches itself. With `alone`, the file stays locked while the device exists, which prevents a
    second loop device for it. The device covers `size` bytes from `offset`; a `size` of 0 means the
    rest of the file. Raises `OSError`.
    """
    backing = os.open(file, os.O_RDWR | os.O_CLOEXEC)
    try:
        if alone:
            # The lock belongs to the open file, which the device keeps open after this descriptor
            # is closed.
            fcntl.flock(backing, fcntl.LOCK_EX | fcntl.LOCK_NB)
        sector = _sector_of(backing)
        control = os.open("/dev/loop-control", os.O_RDWR | os.O_CLOEXEC)
        try:
            for _ in range(_TRIES):
                number = fcntl.ioctl(control, _CTL_GET_FREE)
                device = f"/dev/loop{number}"
                opened = os.open(device, os.O_RDWR | os.O_CLOEXEC)
                flags = _AUTOCLEAR | _DIRECT_IO
                name = file.encode()[-63:]
                config = _CONFIG.pack(
                    backing, sector, 0, 0, 0, offset, size, 0, 0, 0, flags, name, b"", b"", 0, 0
                )
                try:
                    fcntl.ioctl(opened, _CONFIGURE, config)
                except OSError as error:
                    os.close(opened)
                    if error.errno != 16:  # EBUSY: another process was faster
                        raise
                    continue
                bound_requests(device)
                return device, opened
        finally:
            os.close(control)
    finally:
        os.close(backing)
    raise OSError(16, "no loop device is free", file)


def _sector_of(backing: int) -> int:
    """Return the sector size for a loop device. Direct I/O to a device needs that device's size."""
    if not stat.S_ISBLK(os.fstat(backing).st_mode):
        return _SECTOR
    return int(struct.unpack("i", fcntl.ioctl(backing, _BLKSSZGET, bytes(4)))[0])


def keep(opened: int, offset: int, size: int) -> None:
    """Let a new device stay without users. The arguments are those of `attach`, and its result."""
    fcntl.ioctl(opened, _SET_STATUS64, _STATUS.pack(offset, size, _DIRECT_IO))


def close_late(attaching: "asyncio.Future[tuple[str, int]]") -> None:
    """Close a loop device that was attached after its caller stopped waiting.

    Otherwise the device would keep its file locked forever.
    """
    if not attaching.cancelled() and attaching.exception() is None:
        os.close(attaching.result()[1])


def is_held(file: str) -> bool:
    """Return whether a loop device has locked this file (see `alone` in `attach`).

    Return False for a missing file, because no other server can find it either. Raises `OSError`.
    """
    try:
        opened = os.open(file, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(opened)
    return False


def bound_requests(device: str) -> None:
    """Limit requests to 1 MiB, which is what FUSE accepts at once.

    The kernel's default of 1280 KiB would always become two requests. This only affects the speed,
    so errors are ignored.
    """
    with suppress(OSError):
        Path(f"/sys/block/{Path(device).name}/queue/max_sectors_kb").write_text(str(_LARGEST_KIB))


def grow(device: str, file: str) -> int:
    """Resize a loop device to match its backing file; return its size in bytes. Raises `OSError`.

    Programs may keep using the device in the meantime.
    """
    Path(file).stat()  # makes the kernel ask the file's server for its size
    opened = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        if os.major(os.fstat(opened).st_rdev) == _MAJOR:
            fcntl.ioctl(opened, _SET_CAPACITY)
    finally:
        os.close(opened)
    return size_of(device)


def size_of(device: str) -> int:
    """Return the size of a block device in bytes. Raises `OSError`."""
    opened = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return int.from_bytes(fcntl.ioctl(opened, _BLKGETSIZE64, bytes(8)), "little")
    finally:
        os.close(opened)
