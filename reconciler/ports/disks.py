"""Shared disks: inspection, reservations and format consents.

`adapters.linux.disks` implements this port.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from reconciler.mirror.header import Header
from reconciler.ports.driver import Permit


@dataclass(frozen=True, slots=True)
class Claim:
    """The record of a resource's use of a disk on this server.

    It is saved before the first step, and deleted once the disk is seen fully released. `directory`
    is empty without a file system. `node` is the device that the name referred to when it was
    taken, or "" before.
    """

    epoch: int
    device: str
    directory: str
    reserved: bool
    node: str = ""

    @property
    def is_device(self) -> bool:
        """Whether the claim is for a device. The spec may name another disk by now."""
        return self.device.startswith("/dev/")


@dataclass(frozen=True, slots=True)
class DiskView:
    """A disk as seen from this server.

    `uses` are the reasons why it must not be used here. `taken` means that it is open exclusively,
    for example by a mounted file system in any mount namespace. `foreign` are processes of other
    mount namespaces in which it is mounted. `mounts` counts the mounts since the last full check
    (ext4).
    """

    node: str
    uses: tuple[str, ...] = ()
    taken: bool = False
    paths: int = 1
    mounts: int | None = None
    foreign: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class IdleMirror:
    """The metadata of a mirror on a disk that nobody uses.

    Its other side may lack `to_copy` bytes.
    """

    header: Header
    to_copy: int = 0


class Disks(Protocol):
    """Shared disks.

    Every call ends in bounded time, even with a dead disk, and raises `HostError` or
    `PermitExpired`.
    """

    def claims(self) -> Mapping[str, Claim]:
        """Return the claims by resource, whichever agent saved them."""
        ...

    def claim(self, resource: str, claim: Claim) -> None: ...

    def disclaim(self, resource: str) -> None: ...

    async def look(self, device: str) -> DiskView:
        """Inspect a disk without changing anything.

        Raises `DiskGone` if there is no such device, `HostError` if nothing is known about it.
        """
        ...

    def paths(self, device: str) -> tuple[int, int]:
        """Return (working paths, all paths) as last seen, or (0, 0) if never."""
        ...

    async def idle_mirror(self, disk: str) -> IdleMirror:
        """Read a mirror's metadata from a shared disk that no server uses now.

        The disk may be a file or a device.
        """
        ...

    async def reserve(self, device: str, resource: str, permit: Permit) -> str:
        """Make the disk refuse the writes of every other server, and return its device node.

        Writes that are under way elsewhere are aborted. This fails if a newer epoch or another user
        has the disk. The permit is checked right before and after.
        """
        ...

    async def reserved(self, device: str, resource: str, epoch: int) -> str:
        """Return why the reservation no longer excludes other servers, or "". Changes nothing."""
        ...

    async def hold(self, device: str, resource: str, permit: Permit) -> str:
        """Evict former owners that have registered again, and return the same as `reserved`.

        If this server was evicted itself, it does not register again.
        """
        ...

    async def release(self, device: str, resource: str, epoch: int) -> None:
        """Give up the reservation of that epoch, if it still exists."""
        ...


class ConsentRefused(Exception):
    """The consent to create a file system cannot be used. The message is one sentence.

    `retry` is False if only another consent helps.
    """

    def __init__(self, message: str, *, retry: bool = True) -> None:
        super().__init__(message)
        self.retry = retry


class Consents(Protocol):
    """Access to the records `run/consents/<resource>`. Each consent allows one `mkfs`.

    Every call compares in its transaction that this server owns the group at `epoch`, and raises
    `ConsentRefused`.
    """

    async def begin(self, resource: str, group: str, epoch: int) -> None:
        """Create the record for a new disk, with no consent used yet, unless it exists."""
        ...

    async def check(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        """Fail like `use` if the consent was used before, but record nothing."""
        ...

    async def use(
        self,
        resource: str,
        group: str,
        epoch: int,
        consent: str,
        *,
        begun: bool = False,
        disk: str = "",
    ) -> None:
        """Record for good that the consent was used. This fails if it was used before.

        With `begun`, it also fails if the disk was in use before there was a record: the consent
        may have been used then. With `disk`, it also fails if a resource of another name used it
        for this disk.
        """
        ...

    async def spend(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        """Mark the consent as used, if it is not already."""
        ...


class NoConsents:
    """The implementation of `Consents` without a store: no disk can be formatted."""

    async def begin(self, resource: str, group: str, epoch: int) -> None:
        """Do nothing, since there is no store."""

    async def check(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        await self.use(resource, group, epoch, consent, disk=disk)

    async def use(
        self,
        resource: str,
        group: str,  # noqa: ARG002
        epoch: int,  # noqa: ARG002
        consent: str,  # noqa: ARG002
        *,
        begun: bool = False,  # noqa: ARG002
        disk: str = "",  # noqa: ARG002
    ) -> None:
        raise ConsentRefused(f"the format consent of {resource} cannot be recorded without a store")

    async def spend(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        """Do nothing, since there is no store."""
