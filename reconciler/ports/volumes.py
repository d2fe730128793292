"""Block devices and file systems of this server. `adapters.linux.volumes` implements this port."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, Protocol

from reconciler.ports.driver import Permit

UNMOUNT_LIMIT_S = 30.0
"""The unmount timeout if no spec sets a stop timeout."""


@dataclass(frozen=True, slots=True)
class FileSystem:
    """How to create, check and mount a file system. Timeouts are in seconds.

    `check` `full` reads the whole file system; `always` does so only if the file system reports
    possible damage. With `repair`, a file system that cannot be mounted is checked, and the mount
    is tried again.
    """

    kind: str
    options: str = ""
    check: Literal["never", "always", "full"] = "always"
    repair: bool = False
    check_timeout_s: float = 7200.0
    mount_timeout_s: float = 120.0


@dataclass(frozen=True, slots=True)
class Mounted:
    """One mount of a device. `read_only` is what the file system reports, which includes errors."""

    directory: str
    source: str
    read_only: bool = False


@dataclass(frozen=True, slots=True)
class HiddenMount:
    """A mount in the namespace of process `pid`, or without `directory` a detached one."""

    pid: int
    directory: str = ""
    writable: bool = True


@dataclass(frozen=True, slots=True)
class Scanned:
    """The progress of a scan: only zeros before `offset`.

    It continues to `end` or the first data.
    """

    offset: int
    end: int
    data_at: int | None = None


class Volumes(Protocol):
    """Devices and mounts.

    Every call ends in bounded time and raises `HostError` or `PermitExpired`.
    """

    async def attach(
        self, file: str, *, alone: bool = False, offset: int = 0, size: int = 0
    ) -> str:
        """Attach the file to a loop device with direct I/O, and return that, such as "/dev/loop3".

        It covers `size` bytes from `offset` on, or everything up to the end (0), even if the file
        grows. The device detaches itself when its last user closes it. With `alone`, this fails if
        the file is already attached. A block device is returned as it is, and has no parts.
        """
        ...

    async def detach(self, file: str) -> None:
        """Detach the loop device that was attached last, if there is one."""
        ...

    async def until_free(self, file: str) -> None:
        """Wait until no loop device that was attached `alone` uses the file any more.

        The file may be gone. Raises `HostError` if a device stays.
        """
        ...

    async def is_blank(self, device: str) -> bool:
        """Return whether the device looks blank. Only `scan` can prove that it is.

        That means no known signature, and zeros wherever signatures and their copies are stored. A
        damaged file system is not blank.
        """
        ...

    async def scan(self, disk: str, begin: int, end: int | None) -> Scanned:
        """Scan a disk for data for a short time, from `begin`, skipping holes.

        None means to its end.
        """
        ...

    async def make_file_system(self, device: str, system: FileSystem, permit: Permit) -> None:
        """Create a file system, which destroys all data. The permit is checked right before."""
        ...

    async def mount(
        self, device: str, directory: str, file_system: FileSystem, permit: Permit
    ) -> None:
        """Check the file system, then mount it. The permit is checked right before each step.

        The directory is created if necessary.
        """
        ...

    async def mounted(self, directory: str) -> str | None:
        """Return the device that is mounted on the directory, or None.

        Raises `HostError` while a mount is still under way.
        """
        ...

    async def mounts_of(self, device: str) -> tuple[Mounted, ...]:
        """Return every mount of a block device, the newest first.

        For a file, these are the mounts of its loop device. This includes mounts that other
        programs made.
        """
        ...

    async def hidden_mounts(self, disk: str) -> tuple[HiddenMount, ...]:
        """Return the mounts that keep a disk's file system in use but are not in `mounts_of`."""
        ...

    async def changed(self) -> None:
        """Wait for the next change of the mount table."""
        ...

    async def unmount(
        self, directory: str, grace_s: float, limit_s: float = UNMOUNT_LIMIT_S
    ) -> None:
        """Flush and unmount a directory with everything below it, in this mount namespace.

        Programs that use it get SIGTERM, and SIGKILL after `grace_s`. `limit_s` is for one umount,
        which writes everything that is still in memory.
        """
        ...

    async def unmount_in(
        self, pid: int, device: str, grace_s: float, limit_s: float = UNMOUNT_LIMIT_S
    ) -> None:
        """Unmount a block device in other mount namespaces, such as that of `pid`, if possible.

        This is for types that were written for 0.1.0 and 0.2.0. Only `release` proves the result.
        """
        ...

    async def release(
        self,
        disk: str,
        directories: Sequence[str],
        grace_s: float,
        limit_s: float = UNMOUNT_LIMIT_S,
        *,
        offset: int | None = None,
    ) -> str:
        """Wait until the kernel has written back and closed every file system of a disk.

        Call this after `unmount` of its `directories`. Copies of the mounts in other namespaces are
        removed, and programs that use them are ended as by `unmount`; the result names them. `disk`
        is a block device or a file; `offset` selects one volume of a file.
        """
        ...

    async def remove_copies(self, directory: str, grace_s: float, limit_s: float) -> str:
        """Remove the copies of a mount in other namespaces, and flush it. It stays mounted here.

        The result names the programs that were ended.
        """
        ...

    async def grow_device(self, device: str, file: str, size: int, permit: Permit) -> bool:
        """Let a loop device use the new size of its file, which is at least `size` bytes.

        Programs may keep using it. Return False if it had this size already. The permit is checked
        right before.
        """
        ...

    async def grow_file_system(
        self, device: str, directory: str, kind: str, permit: Permit
    ) -> bool:
        """Grow a mounted file system to the size of its device. Programs may keep using it.

        Return False if it had this size already, or if this kind cannot grow. The permit is checked
        right before.
        """
        ...

    async def tear_off(self, directory: str) -> None:
        """Lazily detach a mount that is still in use. This is for a disk that is already gone."""
        ...
