"""Frees a block device without a file system from everything that holds it, or fails.

A loop device is proven closed when it is gone: the kernel detaches it only after its last user,
whether that is a process, a file system, device-mapper or an iSCSI target.

The agent runs this module as a child process with one JSON argument, because any step may hang.
"""

import errno
import fcntl
import json
import os
import stat
import struct
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from glob import glob

from reconciler.disks import namespaces
from reconciler.disks.device import SYS, is_taken, number_of, partitions
from reconciler.disks.release import SETTLE_S, Release, StillHeld, loop_devices, wait

_LOOP_CLR_FD, _LOOP_GET_STATUS64 = 0x4C01, 0x4C05
_BACKING = struct.Struct("16xQ208x")  # lo_rdevice
_DMSETUP_TIMEOUT_S = 5.0
_GONE = (errno.ENOENT, errno.ENXIO, errno.ENODEV, errno.EMEDIUMTYPE)
"""Errors of a device that does not exist. The last is that of a DRBD secondary."""


def attachment(node: str) -> int:
    """Return a number that changes whenever a loop device is attached; 0 if it is not attached.

    Unlike the device's status, this needs no answer from a mirror engine that may be dead.
    """
    try:
        return os.stat(f"/sys/block/{os.path.basename(node)}/loop").st_ino
    except FileNotFoundError:
        return 0


def free_own(release: Release, node: str, attached: int, wait_s: float) -> None:
    """Free a device that exists only for the resource. Raises `StillHeld` and `OSError`.

    `attached` is the `attachment` of a loop device, or 0 for a device of another kind.
    """

    def is_detached() -> bool:
        return attachment(node) != attached

    if is_detached():
        return
    with _opened(node) as descriptor:  # so that its number cannot go to another disk
        if is_detached():
            return
        _flush(descriptor)  # a failed stop may reset the server
        _end(release, lambda: _openers(node, writers=False))
        _take_apart(release, node)
        _flush(descriptor)
        if attached:
            fcntl.ioctl(descriptor, _LOOP_CLR_FD)  # takes effect at the last close
        else:
            _require(lambda: not _holders(node) and not is_taken(node), node, wait_s)
    if attached:
        _require(is_detached, node, wait_s)


def free_shared(release: Release, device: str, wait_s: float) -> None:
    """Make sure that nothing writes to a shared disk. Raises `StillHeld` and `OSError`.

    Readers stay, because system services such as `smartd` open every disk.
    """
    node = os.path.realpath(device)
    with _opened(node) as descriptor:
        _flush(descriptor)
        _end(release, lambda: _openers(node, writers=True))
        _flush(descriptor)
        _require(lambda: not _stacked_loops(node), node, wait_s)


def _end(release: Release, find: Callable[[], set[int]]) -> None:
    # udev reads a device for a moment after its last writer has closed it.
    if not wait(lambda: not find(), SETTLE_S):
        release.end(find)


def _take_apart(release: Release, node: str) -> None:
    """Remove the loop devices, idle device-mapper devices and mounts on top of a device.

    udev activates the volume groups that it finds, such as those of a virtual machine.
    """
    for part in _with_partitions(node):
        for loop in _stacked_loops(part):
            with suppress(OSError), _opened(loop) as descriptor:
                fcntl.ioctl(descriptor, _LOOP_CLR_FD)
        _remove_maps(f"{SYS}/{number_of(part)}")
        number = os.stat(part).st_rdev
        if any(mount.device == number for _, mount in namespaces.visible_mounts()):
            release.disk(part, (), None, 0.0)


def _remove_maps(folder: str) -> None:
    for holder in glob(f"{folder}/holders/dm-*"):
        _remove_maps(holder)
        # The kernel refuses this for a device that is open, which then fails the stop.
        with suppress(OSError, subprocess.TimeoutExpired), open(f"{holder}/dm/name") as name:
            command = ["dmsetup", "remove", "--", name.read().strip()]
            subprocess.run(command, capture_output=True, timeout=_DMSETUP_TIMEOUT_S, check=False)


def _require(is_free: Callable[[], bool], node: str, wait_s: float) -> None:
    if not wait(is_free, max(SETTLE_S, wait_s)):
        users = ", ".join(_holders(node)) or "the kernel, for example for a mount or iSCSI target"
        raise StillHeld(f"{node} is still held on this server by {users}")


def _holders(node: str) -> list[str]:
    found: list[str] = []
    for part in _with_partitions(node):
        found += map(os.path.basename, glob(f"{SYS}/{number_of(part)}/holders/*"))
        found += _stacked_loops(part)
    return [*found, *(f"process {pid}" for pid in sorted(_openers(node, writers=False)))]


def _with_partitions(node: str) -> list[str]:
    return [node, *filter(os.path.exists, partitions(node))]


def _stacked_loops(node: str) -> list[str]:
    found = []
    for loop in loop_devices(node):
        try:
            with _opened(loop) as descriptor:
                status = fcntl.ioctl(descriptor, _LOOP_GET_STATUS64, bytes(_BACKING.size))
        except OSError as error:
            if error.errno in _GONE:
                continue
            raise
        # A container may have another device under the same path.
        if _BACKING.unpack(status)[0] == os.stat(node).st_rdev:
            found.append(loop)
    return found


def _openers(node: str, *, writers: bool) -> set[int]:
    """Return the processes that have the device or one of its partitions open."""
    numbers = {os.stat(part).st_rdev for part in _with_partitions(node)}
    found = set()
    for link in glob("/proc/[0-9]*/fd/*"):
        with suppress(OSError):  # it was closed meanwhile
            if namespaces.block_device(link) not in numbers:
                continue
            if not writers or os.lstat(link).st_mode & stat.S_IWUSR:
                found.add(int(link.split("/")[2]))
    # multipathd keeps paths open for its checks, and writes no data.
    return {pid for pid in found if pid != os.getpid() and _name(pid) != "multipathd"}


def _name(pid: int) -> str:
    with suppress(OSError), open(f"/proc/{pid}/comm", errors="replace") as name:
        return name.read().strip()
    return ""


@contextmanager
def _opened(node: str) -> Iterator[int]:
    descriptor = os.open(node, os.O_RDONLY | os.O_CLOEXEC)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _flush(descriptor: int) -> None:
    with suppress(OSError):  # a disk that has failed must still be released
        os.fsync(descriptor)


def _is_gone(node: str) -> bool:
    try:
        os.close(os.open(node, os.O_RDONLY | os.O_CLOEXEC))
    except OSError as error:
        return error.errno in _GONE
    return False


def main(argument: str) -> int:
    """Free a device, and print the killed processes or the reason for a failure.

    Return the exit code.
    """
    request = json.loads(argument)
    release, node = Release(request["grace_s"]), request["node"]
    try:
        if "attachment" in request:
            free_own(release, node, request["attachment"], request["wait_s"])
        else:
            free_shared(release, node, request["wait_s"])
    except (StillHeld, OSError) as error:
        attached = request.get("attachment")
        if not (attachment(node) != attached if attached else _is_gone(node)):
            sys.stdout.write(str(error))
            return 1
    sys.stdout.write(release.report())
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
