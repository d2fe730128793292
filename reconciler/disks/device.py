"""Finds out what a block device is and who uses it, from /sys, /proc and its first sectors.

This changes nothing. `__main__` uses it in a process that may hang.
"""

import errno
import os
import stat
import struct
from collections.abc import Iterator
from contextlib import suppress

SYS = "/sys/dev/block"
_HEAD = 4096
_EXT_MAGIC_AT, _EXT_MOUNTS_AT = 1024 + 56, 1024 + 52
MPATH = "mpath-"


class Unusable(Exception):
    """The device is missing, or must not be used. The message is one sentence."""


class Gone(Unusable):
    """There is no such device."""


_ABSENT = (errno.ENOENT, errno.ENXIO, errno.ENODEV)


def node_of(name: str) -> str:
    """Resolve a stable device name to its device node, such as /dev/sdb. Raises `Unusable`."""
    node = os.path.realpath(name)
    try:
        mode = os.stat(node).st_mode
    except OSError as error:
        kind = Gone if error.errno in _ABSENT else Unusable
        raise kind(f"{name} does not exist ({error.strerror})") from None
    if not stat.S_ISBLK(mode):
        raise Unusable(f"{name} is not a block device")
    return node


def number_of(node: str) -> str:
    """Return the device number, such as "8:16" for /dev/sdb."""
    number = os.stat(node).st_rdev
    return f"{os.major(number)}:{os.minor(number)}"


def units(node: str) -> list[list[str]]:
    """Return the logical units below a device, each with the nodes of all its paths.

    A multipath device has one unit with many paths, a partition has the unit of its disk, and a
    logical volume has one for each disk.
    """
    folder = f"{SYS}/{number_of(node)}"
    if os.path.exists(f"{folder}/partition"):
        return units(f"/dev/{os.path.basename(os.path.dirname(os.path.realpath(folder)))}")
    below = sorted(_listed(f"{folder}/slaves"))
    if not below:
        return [[node]]
    if _text(f"{folder}/dm/uuid").startswith(MPATH):
        return [[f"/dev/{name}" for name in below]]
    found = [unit for name in below for unit in units(f"/dev/{name}")]
    return [list(unit) for unit in dict.fromkeys(tuple(unit) for unit in found)]


def multipath_maps(node: str) -> list[str]:
    """Return the kernel names of the multipath devices that a device is, or consists of."""
    folder = f"{SYS}/{number_of(node)}"
    if os.path.exists(f"{folder}/partition"):
        return multipath_maps(f"/dev/{os.path.basename(os.path.dirname(os.path.realpath(folder)))}")
    if _text(f"{folder}/dm/uuid").startswith(MPATH):
        return [os.path.basename(node)]
    below = sorted(_listed(f"{folder}/slaves"))
    return sorted({found for name in below for found in multipath_maps(f"/dev/{name}")})


def is_running(node: str) -> bool:
    """Return whether the kernel uses this path to a disk. An unknown state counts as True."""
    state = _text(f"{SYS}/{number_of(node)}/device/state").strip()
    return state in ("", "running", "live")


def uses(node: str) -> Iterator[str]:
    """Yield the reasons why mounting the device, or using it raw, would damage its content."""
    number, folder = number_of(node), f"{SYS}/{number_of(node)}"
    if os.path.basename(node) in _swaps():
        yield "the device is used as swap space"
    holders = sorted(_listed(f"{folder}/holders"))
    if holders:
        yield f"the device is part of {', '.join(holders)}"
    yield from partitioning(node)
    if number == _root_number():
        yield "the device holds the root file system"
    line = in_fstab(node) or next(filter(None, map(in_fstab, partitions(node))), 0)
    if line:
        yield f"line {line} of /etc/fstab mounts the device; add noauto, or remove the line"


def partitions(node: str) -> list[str]:
    """Return the nodes of a device's partitions."""
    folder = f"{SYS}/{number_of(node)}"
    names = sorted(_listed(folder))
    return [f"/dev/{name}" for name in names if os.path.exists(f"{folder}/{name}/partition")]


def partitioning(node: str) -> Iterator[str]:
    """Yield a sentence about the device's partitions, if it has any."""
    if parts := partitions(node):
        yield f"the device has partitions ({', '.join(map(os.path.basename, parts))})"


def content(node: str) -> tuple[str, int | None]:
    """Inspect the device's first sectors, and return (problem, mount count).

    The problem says why the content is not a plain file system. The count is the number of mounts
    since the last full file system check.
    """
    with open(node, "rb", buffering=0) as opened:
        head = opened.read(_HEAD)
    for sector in range(4):
        label = head[sector * 512 :][:32]
        if label.startswith(b"LABELONE") and label[24:].startswith(b"LVM2 001"):
            return "the device is an LVM physical volume", None
    if head[_HEAD - 10 :] == b"SWAPSPACE2":
        return "the device is used as swap space", None
    if head[_EXT_MAGIC_AT:][:2] != b"\x53\xef":
        return "", None
    return "", int(struct.unpack_from("<H", head, _EXT_MOUNTS_AT)[0])


def is_taken(node: str) -> bool:
    """Return whether the device is open exclusively, for example by a mounted file system.

    This covers all mount namespaces.
    """
    try:
        os.close(os.open(node, os.O_RDONLY | os.O_EXCL | os.O_CLOEXEC))
    except OSError as error:
        if error.errno == 16:
            return True
        raise
    return False


def in_fstab(node: str, table: str = "/etc/fstab") -> int:
    """Return the number of the fstab line that mounts the device at boot, or 0 if there is none."""
    lines = _text(table).splitlines()
    for number, line in enumerate(lines, start=1):
        words = line.split()
        if len(words) < 2 or words[0].startswith("#"):
            continue
        options = words[3].split(",") if len(words) > 3 else []  # mount(8) needs only two fields
        if "noauto" not in options and os.path.realpath(_named(words[0])) == node:
            return number
    return 0


def foreign_mounts(number: str) -> list[int]:
    """Return the IDs of processes in other mount namespaces where the device is mounted."""
    own, seen, found = os.stat("/proc/self/ns/mnt").st_ino, set(), []
    for name in os.listdir("/proc"):
        with suppress(OSError):  # the process ended meanwhile
            space = os.stat(f"/proc/{name}/ns/mnt").st_ino if name.isdigit() else own
            if space == own:
                continue
            mounted = space in seen or f" {number} " in _text(f"/proc/{name}/mountinfo")
            if mounted:
                seen.add(space)
                found.append(int(name))
    return found


def _named(source: str) -> str:
    kind, equals, value = source.partition("=")
    if not equals or "/" in kind:
        return source
    return f"/dev/disk/by-{kind.lower()}/{value.strip(chr(34))}"


def _swaps() -> set[str]:
    lines = _text("/proc/swaps").splitlines()[1:]
    return {os.path.basename(os.path.realpath(line.split()[0])) for line in lines if line.split()}


def _root_number() -> str:
    number = os.stat("/").st_dev
    return f"{os.major(number)}:{os.minor(number)}"


def _listed(folder: str) -> list[str]:
    try:
        return os.listdir(folder)
    except OSError:
        return []


def _text(path: str) -> str:
    try:
        with open(path, encoding="utf-8", errors="replace") as opened:
            return opened.read()
    except OSError:
        return ""
