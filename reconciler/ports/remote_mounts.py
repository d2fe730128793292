"""Mounts whose server may stop answering at any time: NFS, CIFS and FUSE.

The agent never accesses such a directory itself. Each call uses a child process with a timeout, and
may raise `HostError`.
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
        """Create the mount point. A path that contains a symbolic link is refused."""
        ...

    async def ask(self, directory: str, timeout_s: float) -> tuple[MountAnswer, str]:
        """Probe the file system by asking for its free space. Return the result and a message."""
        ...

    async def unmount(self, directory: str, limit_s: float, *, lazy: bool) -> str:
        """Flush the file system, terminate the programs that use it, and unmount it.

        Return "" after a normal unmount. If the unmount fails and `lazy` is set, the mount is
        forcibly unmounted or detached, and the reason for the failure is returned.
        """
        ...

    def remember(self, directory: str) -> None:
        """Record what is mounted on the directory, for a later `remove_leftovers`.

        `unmount` records this automatically.
        """
        ...

    async def remove_leftovers(
        self, directory: str, source: str, limit_s: float, *, force: bool
    ) -> str:
        """Remove the copies of an unmounted file system from all mount namespaces.

        If no mount was recorded, a mount of `source` on the same directory counts as a copy.
        `force` also terminates processes that merely inherited a copy which cannot be removed
        otherwise. Return a description of the terminated processes, or "". Raises `HostError` if a
        copy remains.
        """
        ...

    async def writable_mount(self, source: str) -> str:
        """Describe a writable mount of this share, or return "" if there is none.

        All mount namespaces are searched, and mounts of a subdirectory of the share count too.
        """
        ...
