"""Frees a file system from the mount namespaces and processes that still hold it.

A container, or a unit with `PrivateTmp=`, has its own copy of each mount. While a copy exists,
`umount` succeeds without writing anything, and the file system stays mounted. The least harmful
steps are tried first: a process that only inherited a copy is killed only if nothing else helps.

The agent runs this module as a child process with one JSON argument, because any step may hang.
"""

import errno
import fcntl
import json
import os
import re
import shutil
import signal
import stat
import struct
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

from reconciler.disks import namespaces
from reconciler.disks.device import is_taken
from reconciler.disks.namespaces import Mount, Namespace

KILL_TIMEOUT_S = 3.0
SETTLE_S = 0.5
FREE_TIMEOUT_S = 4.0
_POLL_S = 0.02
_LOOP_GET_STATUS64 = 0x4C05
_LOOP_STATUS = struct.Struct("QQ8xQ200x")  # lo_device, lo_inode, lo_offset
_GONE = (errno.ENXIO, errno.ENOENT, errno.ENODEV, errno.ENOTCONN, errno.ECONNABORTED)


class StillHeld(Exception):
    """The file system is still mounted or in use somewhere on this server."""


class Release:
    """One attempt to unmount a file system everywhere. `ended` lists the signalled processes."""

    def __init__(self, grace_s: float) -> None:
        self._grace_s = grace_s
        self.ended: dict[int, str] = {}

    def disk(
        self, disk: str, directories: Sequence[str], offset: int | None, wait_s: float
    ) -> None:
        """Free a disk that was already unmounted from `directories` in this mount namespace.

        The disk counts as free when it can be opened exclusively. The kernel allows that only after
        it has written back and closed the file system, no matter who was using it. This method
        waits up to `wait_s` seconds for the kernel to finish.
        """
        nodes = list(_open_devices(disk, offset))

        def is_free() -> bool:
            return not any(is_taken(node) for node in nodes)

        if is_free():
            return
        deadline = time.monotonic() + wait_s
        devices = {os.stat(node).st_rdev for node in nodes}

        def is_copy(mount: Mount) -> bool:
            # btrfs reports an anonymous device number.
            is_named = mount.kind == "btrfs" and os.path.realpath(mount.source) in nodes
            return mount.device in devices or is_named

        for mount in filter(is_copy, namespaces.own_mounts()):
            raise StillHeld(f"{disk} is still mounted on {mount.directory}")
        self._remove_copies(is_copy, devices)
        if not wait(is_free, SETTLE_S):
            self._remove_hidden_copies(is_copy, devices, directories)
            self._end_namespaces(is_copy)
        if not wait(is_free, FREE_TIMEOUT_S):
            # Last, because the paths of an overlay's layers may be those of another namespace.
            self._remove_copies(lambda mount: _is_overlay_on(mount, directories), set())
        if not wait(is_free, max(SETTLE_S, deadline - time.monotonic())):
            os.sync()  # a failed stop may reset the server
            raise StillHeld(f"{disk} is still in use on this server{_holders(is_copy)}")

    def copies(self, directory: str, *, binds: bool) -> None:
        """Remove the copies that other namespaces have of the mount on `directory`.

        The original mount stays. Several mounts of one NFS export share a device number, so a mount
        that may be a copy of a different original is not removed. A hidden or locked copy is left
        for `leftovers` to remove, but the processes that use it are killed.

        If `binds` is true, bind mounts of the original in this namespace are removed too. The
        original must then not be a bind mount itself.
        """
        mounts = namespaces.own_mounts()
        ours = next((m for m in reversed(mounts) if m.directory == directory), None)
        if ours is None:
            return
        others = [m for m in mounts if m.device == ours.device and m.directory != directory]
        bound = [m for m in others if binds and m.peers and m.peers == ours.peers]
        others = [m for m in others if m not in bound]

        def is_copy(mount: Mount) -> bool:
            return _is_copy(mount, ours, others)

        # Detaching a peer may propagate to our own mount, whose users would then go on unseen.
        has_peer = ours.peers and any(m.peers == ours.peers for _, m in _copies(is_copy))
        if has_peer or bound:
            self.end(lambda: namespaces.users(set(), {mount.id for mount in (ours, *bound)}))
        self._remove_copies(is_copy, set())
        for mount in reversed(bound):
            namespaces.detach(namespaces.own_namespace(), mount)
        if not others and not ours.source.startswith("/dev/"):
            self._end_detached_users(ours)

    def leftovers(self, directory: str, source: str, ours: Mount | None, *, force: bool) -> None:
        """Remove the copies of a network file system that was unmounted in this namespace.

        `ours` describes the removed mount. If `ours` is None, only a mount of `source` on the same
        directory counts as a copy. Processes that merely inherited a copy are killed only if
        `force` is true.
        """
        mounts = namespaces.own_mounts()

        def is_copy(mount: Mount) -> bool:
            if ours is None:
                return mount.directory == directory and mount.is_of(source)
            # The device number may have gone to another file system since the unmount.
            is_same = mount.kind == ours.kind and _is_within(mount.source, ours.source)
            return is_same and _is_copy(mount, ours, mounts)

        if not _copies(is_copy):
            return
        self._remove_copies(is_copy, set())
        if _copies(is_copy):
            self._remove_hidden_copies(is_copy, set(), [directory])
        if force:
            self._end_namespaces(is_copy)
        if not wait(lambda: not _copies(is_copy), SETTLE_S):
            raise StillHeld(f"{directory} is still in use on this server{_holders(is_copy)}")

    def _end_detached_users(self, ours: Mount) -> None:
        """Kill the processes that use lazily unmounted copies, which no mount table lists."""
        tables = [namespaces.own_mounts(), *(s.mounts for s in namespaces.other_namespaces())]
        listed = [mount for table in tables for mount in table if mount.device == ours.device]
        # If another directory of the file system is mounted too, they may be users of that.
        if all(_is_within(mount.subtree, ours.subtree) for mount in listed):
            ids = {mount.id for mount in listed}
            self.end(lambda: namespaces.users({ours.device}, set(), but=ids))

    def _remove_hidden_copies(
        self, is_copy: Callable[[Mount], bool], devices: set[int], directories: Sequence[str]
    ) -> None:
        for directory in directories:
            _replace_mount_point(directory, is_copy)
        self._remove_copies(is_copy, devices)  # a new process may have copied a copy

    def _remove_copies(self, is_copy: Callable[[Mount], bool], devices: set[int]) -> None:
        ids = {mount.id for _, mount in _copies(is_copy)}
        if not ids and not devices:
            return
        # End the users first, so that they can still save their files.
        self.end(lambda: namespaces.users(devices, ids))
        # Detaching a mount may uncover another copy.
        while sum(namespaces.detach(space, mount) for space, mount in _copies(is_copy)):
            pass

    def _end_namespaces(self, is_copy: Callable[[Mount], bool]) -> None:
        """Kill the processes whose namespace holds a copy of the mount that cannot be removed.

        The only alternative would be to reset the server.
        """
        self.end(lambda: {p for s, _ in _copies(is_copy) if 1 not in s.pids for p in s.pids})

    def report(self) -> str:
        """Return a description of the signalled processes."""
        return ", ".join(f"{name} ({pid})" for pid, name in sorted(self.ended.items()))

    def end(self, find: Callable[[], set[int]]) -> None:
        """Terminate, then kill, the processes that `find` returns. Raises `StillHeld`."""
        spared = {1, os.getpid(), os.getppid()}
        for number, timeout in ((signal.SIGTERM, self._grace_s), (signal.SIGKILL, KILL_TIMEOUT_S)):
            pids = find() - spared
            for pid in pids:
                with suppress(OSError), open(f"/proc/{pid}/comm", errors="replace") as name:
                    self.ended[pid] = name.read().strip()
                    os.kill(pid, number)
            if not pids or wait(lambda: not find() - spared, timeout):
                return
        raise StillHeld(f"processes that use the file system could not be killed: {sorted(pids)}")


def loop_devices(file: str) -> list[str]:
    """Return the loop devices whose backing file has this path."""
    real, found = os.path.realpath(file), []
    for name in os.listdir("/sys/block"):
        with suppress(FileNotFoundError), open(f"/sys/block/{name}/loop/backing_file", "rb") as at:
            try:
                if os.fsdecode(at.read().rstrip(b"\n")) == real:
                    found.append(f"/dev/{name}")
            except OSError as error:
                if error.errno not in _GONE:
                    raise
    return found


def _open_devices(disk: str, offset: int | None) -> Iterator[str]:
    """Yield a block device, or the loop devices of a file.

    Loop devices stay open until this process ends, so that their numbers cannot go to other files.
    """
    try:
        found = os.stat(disk)
    except FileNotFoundError:
        return
    if stat.S_ISBLK(found.st_mode):
        yield os.path.realpath(disk)
        return
    for node in loop_devices(disk):
        try:
            descriptor = os.open(node, os.O_RDONLY)
            status = fcntl.ioctl(descriptor, _LOOP_GET_STATUS64, bytes(_LOOP_STATUS.size))
        except OSError as error:
            if error.errno in _GONE:
                continue
            raise
        device, inode, start = _LOOP_STATUS.unpack(status)
        # A container may have another file under the same path.
        if (device, inode) == (found.st_dev, found.st_ino) and offset in (None, start):
            yield node
        else:
            os.close(descriptor)


def _is_copy(mount: Mount, ours: Mount, others: Sequence[Mount]) -> bool:
    """Return whether `mount` is another mount namespace's copy of the cluster's mount `ours`.

    A mount that could also be a copy of one of `others` counts only if it is on the same directory
    as `ours`.
    """
    if mount.device != ours.device or not _is_within(mount.subtree, ours.subtree):
        return False
    siblings = (other for other in others if other.device == ours.device)
    is_ambiguous = any(_is_within(mount.subtree, other.subtree) for other in siblings)
    return mount.directory == ours.directory or not is_ambiguous


def _copies(is_copy: Callable[[Mount], bool]) -> list[tuple[Namespace, Mount]]:
    spaces = namespaces.other_namespaces()
    return [(space, m) for space in spaces for m in reversed(space.mounts) if is_copy(m)]


def _holders(is_copy: Callable[[Mount], bool]) -> str:
    found = [f"{mount.directory} in {space.paths[0]}" for space, mount in _copies(is_copy)]
    return f": it is mounted on {', '.join(found[:5])}" if found else ""


def _replace_mount_point(directory: str, is_copy: Callable[[Mount], bool]) -> None:
    """Replace an empty mount point with a new directory, if possible.

    The kernel then detaches the mounts on it in all namespaces, including hidden ones and those
    that a user namespace has locked. See mount_namespaces(7).
    """
    for space in namespaces.other_namespaces():
        there = [mount for mount in space.mounts if mount.directory == directory]
        if there and not any(map(is_copy, there)):
            return  # that would detach somebody else's file system
    new = f"{directory}.{os.urandom(4).hex()}"
    with suppress(OSError):
        old = os.stat(directory)
        os.mkdir(new)
        try:
            os.chown(new, old.st_uid, old.st_gid)
            shutil.copystat(directory, new)
            os.rename(new, directory)  # fails if the directory holds files
        except OSError:
            os.rmdir(new)


def _is_overlay_on(mount: Mount, directories: Sequence[str]) -> bool:
    """Return whether this is an overlay, such as a container's root, with a layer on the disk."""
    layers = re.split("[,=:]", mount.options) if mount.kind == "overlay" else ()
    return any(_is_within(layer, directory) for layer in layers for directory in directories)


def _is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory.rstrip('/')}/")


def wait(condition: Callable[[], bool], timeout_s: float) -> bool:
    """Wait until `condition` holds. Return False after `timeout_s`."""
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() >= deadline:
            return False
        time.sleep(_POLL_S)
    return True


def main(argument: str) -> int:
    """Free a file system, and print the killed processes or the reason for a failure.

    Return the exit code.
    """
    request = json.loads(argument)
    release = Release(request["grace_s"])
    try:
        if "disk" in request:
            release.disk(
                request["disk"],
                request["directories"],
                request["offset"],
                request.get("wait_s", 0.0),
            )
        elif "source" in request:
            ours = Mount(**request["ours"]) if request["ours"] else None
            release.leftovers(request["directory"], request["source"], ours, force=request["force"])
        else:
            release.copies(request["directory"], binds=request.get("binds", False))
    except (StillHeld, OSError) as error:
        sys.stdout.write(str(error))
        return 1
    sys.stdout.write(release.report())
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
