"""Reads and changes the mounts of every mount namespace of this server.

This uses system calls, because a container may have no `umount`, and its programs must not run with
our privileges. Entering a namespace requires a process with a single thread.
"""

import ctypes
import os
import re
import stat
import struct
from collections.abc import Iterator, Set
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

_LIBC = ctypes.CDLL(None, use_errno=True)
_CLONE_NEWNS = 0x20000
_MS_REC, _MS_PRIVATE = 0x4000, 0x40000
_MNT_DETACH, _UMOUNT_NOFOLLOW = 2, 8
_AT_FDCWD, _AT_NO_AUTOMOUNT, _AT_STATX_DONT_SYNC = -100, 0x800, 0x4000
_STATX = struct.Struct("136xIIQ104x")  # stx_dev_major, stx_dev_minor, stx_mnt_id
_STATX_NODE = struct.Struct("28xH98xII120x")  # stx_mode, stx_rdev_major, stx_rdev_minor


@dataclass(frozen=True, slots=True)
class Mount:
    """One line of a mount table.

    `root` is the mounted directory of the file system. `peers` is the mount's propagation group.
    """

    id: int
    device: int
    root: str
    directory: str
    kind: str
    source: str
    options: str
    peers: str
    writable: bool

    @property
    def subtree(self) -> str:
        """The directory of the file system that is mounted here; for NFS, the exported path."""
        return "/" + self.source.partition(":/")[2] if self.kind.startswith("nfs") else self.root

    def is_of(self, share: str) -> bool:
        """Return whether this mount exposes `share`, such as nas:/export, or a directory in it."""
        shown, wanted = f"{self.source.rstrip('/')}{self.root}/", f"{share.rstrip('/')}/"
        if share.startswith("//"):  # SMB ignores case
            shown, wanted = shown.casefold(), wanted.casefold()
        return wanted != "/" and shown.startswith(wanted)


@dataclass(slots=True)
class Namespace:
    """A mount namespace. `paths` are files that refer to it, such as /proc/7/ns/mnt."""

    inode: int
    paths: list[str] = field(default_factory=list)
    pids: list[int] = field(default_factory=list)
    mounts: list[Mount] = field(default_factory=list)


def own_mounts() -> list[Mount]:
    return _read_table(os.open("/proc/self/mountinfo", os.O_RDONLY))


def own_namespace() -> Namespace:
    return Namespace(os.stat("/proc/self/ns/mnt").st_ino, ["/proc/self/ns/mnt"])


def other_namespaces() -> list[Namespace]:
    """Return the namespaces of all processes, and those that only a bind mount keeps alive."""
    found: dict[int, Namespace] = {}
    pinned = [(None, m.directory) for m in own_mounts() if m.root.startswith("mnt:[")]
    for pid, path in (*((pid, f"/proc/{pid}/ns/mnt") for pid in _pids()), *pinned):
        with suppress(OSError):  # the process has ended
            inode = os.stat(path).st_ino
            space = found.setdefault(inode, Namespace(inode))
            space.paths.append(path)
            space.pids += [pid] if pid else []
    found.pop(own_namespace().inode, None)
    with _opened("/proc/self") as me:
        for space in found.values():
            # The table of a process in a chroot is incomplete, so read it from the inside.
            with suppress(ProcessLookupError), _inside(space):
                space.mounts = _read_table(os.open("mountinfo", os.O_RDONLY, dir_fd=me))
    return list(found.values())


def visible_mounts() -> Iterator[tuple[int, Mount]]:
    """Yield (process ID, mount) for the mounts of each namespace, without entering any.

    The process is one of those that run in the namespace.
    """
    seen = set()
    for pid in (os.getpid(), *_pids()):
        with suppress(OSError):  # the process has ended
            inode = os.stat(f"/proc/{pid}/ns/mnt").st_ino
            if inode not in seen:
                mounts = _read_table(os.open(f"/proc/{pid}/mountinfo", os.O_RDONLY))
                seen.add(inode)
                yield from ((pid, mount) for mount in mounts)


def detach(space: Namespace, mount: Mount) -> bool:
    """Detach a mount and its submounts. Return False if the mount is hidden, locked or gone."""
    with suppress(ProcessLookupError), _inside(space):
        if _identity(mount.directory)[1] != mount.id:
            return False
        path = os.fsencode(mount.directory)
        # Otherwise unmounting a bind mount of /dev below it would propagate to the real /dev.
        if _LIBC.mount(None, path, None, ctypes.c_ulong(_MS_REC | _MS_PRIVATE), None):
            return False
        return not _LIBC.umount2(path, _MNT_DETACH | _UMOUNT_NOFOLLOW)
    return False


def users(devices: Set[int], mount_ids: Set[int], but: Set[int] = frozenset()) -> set[int]:
    """Return the IDs of processes that have a file on `devices` or `mount_ids` open or mapped.

    Files on the mounts listed in `but` are ignored.
    """
    found = set()
    for pid in _pids():
        with suppress(OSError):  # the process has ended
            links = ["cwd", "root", "exe"]
            for folder in ("fd", "map_files"):
                with suppress(FileNotFoundError):
                    links += [f"{folder}/{name}" for name in os.listdir(f"/proc/{pid}/{folder}")]
            files = (_identity(f"/proc/{pid}/{link}") for link in links)
            files = (file for file in files if file[1] not in but)
            if any(device in devices or mount in mount_ids for device, mount in files):
                found.add(pid)
    return found


def block_device(path: str) -> int | None:
    """Return the number of the block device at a path, or None. No file server is asked."""
    result = ctypes.create_string_buffer(_STATX_NODE.size)
    if _LIBC.statx(_AT_FDCWD, os.fsencode(path), _AT_STATX_DONT_SYNC | _AT_NO_AUTOMOUNT, 0, result):
        return None
    mode, major, minor = _STATX_NODE.unpack(result.raw)
    return os.makedev(major, minor) if stat.S_ISBLK(mode) else None


def _identity(path: str) -> tuple[int, int]:
    """Return (device, mount ID) of a path, or (-1, -1) if they cannot be determined.

    No request goes to a file server, because that could hang.
    """
    result = ctypes.create_string_buffer(_STATX.size)
    if _LIBC.statx(_AT_FDCWD, os.fsencode(path), _AT_STATX_DONT_SYNC | _AT_NO_AUTOMOUNT, 0, result):
        return -1, -1
    major, minor, mount = _STATX.unpack(result.raw)
    return os.makedev(major, minor), mount


def _pids() -> list[int]:
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]


@contextmanager
def _opened(path: str) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def _inside(space: Namespace) -> Iterator[None]:
    """Run a `with` block inside a mount namespace.

    Raises `ProcessLookupError` if the namespace no longer exists.
    """
    with _opened("/proc/self/ns/mnt") as home, _opened("/") as root:
        for path in space.paths:
            with suppress(FileNotFoundError, ProcessLookupError), _opened(path) as target:
                if os.fstat(target).st_ino == space.inode:
                    _enter(target)
                    break
        else:
            raise ProcessLookupError
        try:
            yield
        finally:
            _enter(home)
            os.fchdir(root)
            os.chroot(".")


def _enter(descriptor: int) -> None:
    if _LIBC.setns(descriptor, _CLONE_NEWNS):
        number = ctypes.get_errno()
        raise OSError(number, f"cannot enter a mount namespace: {os.strerror(number)}")


def _read_table(descriptor: int) -> list[Mount]:
    with os.fdopen(descriptor, "rb") as file:
        return [_parse(os.fsdecode(line.rstrip(b"\n"))) for line in file]


def _parse(line: str) -> Mount:
    words = [re.sub(r"\\([0-7]{3})", lambda m: chr(int(m[1], 8)), w) for w in line.split(" ")]
    major, minor = words[2].split(":")
    kind, source, options = words[words.index("-", 6) + 1 :][:3]
    device = os.makedev(int(major), int(minor))
    peers = words[6] if words[6].startswith("shared:") else ""
    writable = words[5].startswith("rw") and options.startswith("rw")
    return Mount(int(words[0]), device, words[3], words[4], kind, source, options, peers, writable)
