"""Mounts whose server may stop answering at any time: NFS, CIFS and FUSE.

The agent never touches such a directory itself. Each call does that in a child with a deadline, and
raises `HostError`.
"""

from enum import StrEnum
from typing import Protocol


class MountAnswer(StrEnum):
    """The result of probing a remote file system. DEAD means that it must be mounted again."""

    WORKS = "works"
    HANGS = "hangs"
    DEAD = "dead"
    FAILS = "fails"


class RemoteMounts(Protocol):
    """Probes and unmounts remote file systems.

    A runner does the mounting, and supervises the program of a FUSE file system.
    """

    def mounted(self, directory: str) -> str | None:
        """Return the mount table's entry for the directory, or None."""
        ...

    async def make_mount_point(self, directory: str) -> None:
        """Create the directory. One that leads through a symbolic link is refused."""
        ...

    async def ask(self, directory: str, timeout_s: float) -> tuple[MountAnswer, str]:
        """Probe the file system by asking for its free space. Return the result and a message."""
        ...

    async def unmount(self, directory: str, limit_s: float, *, lazy: bool) -> str:
        """Write everything back, end the programs that use the directory, and unmount it.

        If that fails and `lazy` allows it, the mount is forced off or detached, and the reason is
        returned. Otherwise the result is "".
        """
        ...

    def remember(self, directory: str) -> None:
        """Record the mount on the directory for `remove_leftovers`. `unmount` does that itself."""
        ...

    async def remove_leftovers(
        self, directory: str, source: str, limit_s: float, *, force: bool
    ) -> str:
        """After the unmount, remove its copies from all mount namespaces. Raises if one stays.

        If no mount was remembered, a mount of `source` on the same directory counts as a copy.
        `force` also ends processes that only inherited a copy which cannot be removed otherwise.
        Return the processes that were ended, or "".
        """
        ...

    async def writable_mount(self, source: str) -> str:
        """Describe where in any namespace this share or a part of it is writable, or ""."""
        ...
