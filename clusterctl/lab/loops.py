"""Detaches loop devices that lab servers leave behind.

Called by power.py and down.py. Standard library only.

The kernel keeps a loop device after its processes and mounts are gone. This module detaches a
device only if the device and inode numbers of its backing file prove that the file belongs to the
lab. The path that the kernel reports is no proof, because it is relative to a mount point: a
server's `/srv/d` appears as `/d`. A loop device is kept if its backing file was deleted from a file
system that is also used outside the lab.

The kernel detaches some loop devices automatically when their last user closes them. This module
ignores those devices. Their backing files are often served by a program such as a mirror's engine,
and querying such a file would block on that program.
"""

import errno
import fcntl
import json
import os
import struct
import time
from collections.abc import Collection, Mapping, Set
from contextlib import suppress
from pathlib import Path

_LOOP_CLR_FD = 0x4C01
_LOOP_GET_STATUS64 = 0x4C05
_STATUS_BYTES = 232  # struct loop_info64; it begins with device and inode, eight bytes each
# The last two: the program that served the file has died, so that nobody can say whose it is.
_GONE = (errno.ENXIO, errno.ENOENT, errno.ENODEV, errno.ENOTCONN, errno.ECONNABORTED)

# st_dev and st_ino of the file behind a loop device; the kernel's numbers are stat's for every
# major below 4096
Backing = tuple[int, int]


def mounted(pid: int) -> dict[str, str]:
    """Return the loop devices that are mounted in a process's namespace, with their `diskseq`.

    `diskseq` is a number that the kernel changes whenever a file is attached to the device. Raise
    `OSError` if the process is gone.
    """
    found = {}
    for line in _mounts(pid):
        source = line.partition(" - ")[2].split(" ")[1]
        if source.startswith("/dev/loop"):
            found[source] = _attachment(source)
    return found


def file_systems(pid: int) -> dict[int, list[str]]:
    """Return the device numbers of a process's file systems, each with its mount points.

    The mount points are written as in mountinfo. Raise `OSError` if the process is gone.
    """
    found: dict[int, list[str]] = {}
    for line in _mounts(pid):
        _, _, number, _, target = line.split(" ")[:5]
        major, minor = map(int, number.split(":"))
        found.setdefault(os.makedev(major, minor), []).append(target)
    return found


def offered(pid: int) -> dict[str, str]:
    """Return the loop devices of a server's disks without a file system, with their `diskseq`."""
    found = {}
    for record in Path(f"/proc/{pid}/root/run/clusterctl/raw").glob("*.json"):
        with suppress(OSError, ValueError):  # the server is releasing it
            known = json.loads(record.read_text())
            folder = Path("/sys/block", Path(known["node"]).name, "loop")
            at = _attachment(known["node"])  # first, or it could be that of the device's next user
            if folder.stat().st_ino == known["attachment"]:
                found[known["node"]] = at
    return found


def drop(devices: Mapping[str, str]) -> None:
    """Detach devices by `diskseq`, without asking for backing files whose engine may be dead."""
    for device, at in devices.items():
        with suppress(OSError), Path(device).open("rb") as opened:
            if at and _attachment(device) == at:
                fcntl.ioctl(opened, _LOOP_CLR_FD)


def _mounts(pid: int) -> list[str]:
    return Path(f"/proc/{pid}/mountinfo").read_text().splitlines()


def _attachment(device: str) -> str:
    """Return a loop device's `diskseq`, which identifies its attachment, or "" if detached."""
    folder = Path("/sys/block") / Path(device).name
    try:
        return (folder / "diskseq").read_text() if (folder / "loop").is_dir() else ""
    except OSError:
        return ""


def gone(loops: dict[str, str], timeout_s: float) -> bool:
    """Wait until the kernel has unmounted these loop devices. Return False after `timeout_s`.

    The unmount happens shortly after the last process of a namespace has exited. Until then, the
    kernel may still write to the devices.
    """
    deadline = time.monotonic() + timeout_s
    while any(at and _attachment(one) == at and not _is_idle(one) for one, at in loops.items()):
        if time.monotonic() > deadline:
            return False
        time.sleep(0.002)
    return True


def _is_idle(device: str) -> bool:
    """Return whether a device that stays attached, such as a shared disk, is not mounted."""
    try:
        if (Path("/sys/block", Path(device).name) / "loop/autoclear").read_text().strip() != "0":
            return False
        os.close(os.open(device, os.O_RDONLY | os.O_EXCL | os.O_CLOEXEC))
    except OSError:
        return False
    return True


def attached_on(file_systems: Collection[int]) -> dict[str, str]:
    """Return the loop devices whose backing files are on these file systems, with their `diskseq`.

    The file systems must still be mounted or open, because the kernel reuses device numbers.
    """
    # first, or it could be that of a device's next user
    before = {one.name: _attachment(one.name) for one in Path("/sys/block").glob("loop*")}
    found = _attached() if file_systems else {}
    return {
        device: before.get(Path(device).name, "")
        for device, backing in found.items()
        if backing[0] in file_systems
    }


def detach(directory: Path, own: Mapping[str, str] | None = None) -> int:
    """Detach the lab's loop devices, and return how many were detached.

    A device is detached if its backing file is below `directory`, or if it is listed in `own` and
    has not been reattached since. The backing files must still exist.
    """
    backings, own = _attached(), own or {}
    below = _files_below(directory, set(backings.values())) if backings else set()
    return sum(
        _detached(device, backing)
        for device, backing in backings.items()
        if backing in below or (own.get(device) and own[device] == _attachment(device))
    )


def _attached() -> dict[str, Backing]:
    found = {}
    for folder in Path("/sys/block").glob("loop*/loop"):
        device = f"/dev/{folder.parent.name}"
        try:
            if (folder / "autoclear").read_text().strip() == "0":
                found[device] = _asked(device, None)
        except OSError as error:
            if error.errno not in _GONE:
                raise
    return found


def _detached(device: str, backing: Backing) -> bool:
    """Detach a loop device unless its backing file has changed. Return whether it was detached."""
    try:
        return _asked(device, backing) == backing
    except OSError as error:
        if error.errno not in _GONE:
            raise
        return False


def _asked(device: str, detach_from: Backing | None) -> Backing:
    """Return the device and inode numbers of a loop device's backing file.

    If they equal `detach_from`, also detach the loop device.
    """
    descriptor = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        status = bytearray(_STATUS_BYTES)
        fcntl.ioctl(descriptor, _LOOP_GET_STATUS64, status)
        file_system, inode = struct.unpack_from("QQ", status)
        if (file_system, inode) == detach_from:
            fcntl.ioctl(descriptor, _LOOP_CLR_FD)
        return file_system, inode
    finally:
        os.close(descriptor)


def _files_below(directory: Path, wanted: Set[Backing]) -> set[Backing]:
    """Return the entries of `wanted` that identify a file below `directory`.

    Only files with a fitting inode number are examined closely, since a lab has many files.
    """
    inodes = {inode for _, inode in wanted}
    found: set[Backing] = set()
    folders = [str(directory)]
    while folders:
        try:
            with os.scandir(folders.pop()) as entries:
                for entry in entries:
                    if entry.is_dir(follow_symlinks=False):
                        folders.append(entry.path)
                    elif entry.inode() in inodes and entry.is_file(follow_symlinks=False):
                        seen = entry.stat(follow_symlinks=False)
                        found.add((seen.st_dev, seen.st_ino))
        except (FileNotFoundError, NotADirectoryError):
            continue  # it went away between two looks
    return found & wanted
