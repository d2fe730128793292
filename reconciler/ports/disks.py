"""Shared disks: inspection, reservations and format consents.

`adapters.linux.disks` implements this port.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from reconciler.mirror.header import Header
from reconciler.ports.driver import Permit
from reconciler.ports.raw_devices import RawDevices


@dataclass(frozen=True, slots=True)
class Claim:
    """The record of a resource's use of a disk on this server.

    The record is saved before the disk is first used, and deleted once the disk is confirmed to be
    released. `directory` is the mount point, or "" without a file system. `node` is the device node
    that the disk's name resolved to when the resource took the disk, or "" until then.
    `raw` means that the disk is offered as a raw device, which versions up to 0.2.0 did not do.
    """

    epoch: int
    device: str
    directory: str
    reserved: bool
    node: str = ""
    raw: bool = False

    @property
    def is_device(self) -> bool:
        """Whether the claimed disk is a block device, regardless of the current spec."""
        return self.device.startswith("/dev/")


@dataclass(frozen=True, slots=True)
class DiskView:
    """A disk as seen from this server.

    `uses` are the reasons why it must not be used here. `taken` means that it is open exclusively,
    for example by a mounted file system in any mount namespace. `foreign` are processes of other
    mount namespaces in which it is mounted. `mounts` counts the mounts since the last full check
    (ext4). `content` are those of `uses` that only describe what is stored on the disk, which does
    not matter without a file system.
    """

    node: str
    uses: tuple[str, ...] = ()
    taken: bool = False
    paths: int = 1
    mounts: int | None = None
    foreign: tuple[int, ...] = ()
    content: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class IdleMirror:
    """The mirror metadata read from a disk that no server is using.

    `to_copy` is the number of bytes that the other side of the mirror may be missing.
    """

    header: Header
    to_copy: int = 0


RestingMirror = IdleMirror  # released name


class Disks(Protocol):
    """Inspects shared disks and manages their reservations.

    Every call returns in bounded time, even with a dead disk. Calls may raise `HostError` or
    `PermitExpired`.
    """

    @property
    def raw(self) -> RawDevices:
        """The devices of disks without a file system, whether shared or mirrored."""
        ...

    def claims(self) -> Mapping[str, Claim]:
        """Return the records of the disks in use here, by resource. They survive agent restarts."""
        ...

    def claim(self, resource: str, claim: Claim) -> None: ...

    def disclaim(self, resource: str) -> None: ...

    async def look(self, device: str) -> DiskView:
        """Inspect a disk without changing anything.

        Raises `DiskGone` if there is no such device, `HostError` if nothing is known about it.
        """
        ...

    def paths(self, device: str) -> tuple[int, int]:
        """Return the last known numbers of working paths and of all paths to the device.

        Return (0, 0) if the device was never inspected.
        """
        ...

    async def idle_mirror(self, disk: str) -> IdleMirror:
        """Read a mirror's metadata from a shared disk that no server uses now.

        The disk may be a file or a device.
        """
        ...

    async def resting_mirror(self, disk: str) -> IdleMirror:
        """Do the same as `idle_mirror`; this is its released name."""
        ...

    async def reserve(self, device: str, resource: str, permit: Permit) -> str:
        """Make the disk refuse the writes of every other server, and return its device node.

        Writes that are under way elsewhere are aborted. This fails if a newer epoch or another user
        has the disk. The permit is checked right before and after.
        """
        ...

    async def reserved(self, device: str, resource: str, epoch: int) -> str:
        """Check that this server's disk reservation still excludes the other servers.

        Return "" if it does, and otherwise the reason. Nothing is changed.
        """
        ...

    async def hold(self, device: str, resource: str, permit: Permit) -> str:
        """Evict former owners of the disk that have registered with it again.

        Return "" if the reservation excludes the other servers, and otherwise the reason. If this
        server was evicted itself, it does not register again.
        """
        ...

    async def release(self, device: str, resource: str, epoch: int) -> None:
        """Release the disk reservation that was made at `epoch`, if it still exists."""
        ...


class ConsentRefused(Exception):
    """The administrator's consent to format a disk cannot be used.

    The message is one sentence. `retry` is False if the disk can only be formatted with a new
    consent.
    """

    def __init__(self, message: str, *, retry: bool = True) -> None:
        super().__init__(message)
        self.retry = retry


class Consents(Protocol):
    """Access to the records `run/consents/<resource>`. Each consent allows one `mkfs`.

    Every call verifies in its transaction that this server owns the group at `epoch`. Calls may
    raise `ConsentRefused`.
    """

    async def begin(self, resource: str, group: str, epoch: int) -> None:
        """Create a new disk's record of used `formatConsent` values, unless the record exists."""
        ...

    async def check(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        """Raise `ConsentRefused` if this `formatConsent` value was used before. Record nothing."""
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
        """Record permanently that a format consent is used. Fail if it was used before.

        With `begun`, the call also fails if the disk was in use before its record was created,
        because the consent may have been used at that time. With `disk`, the call also fails if a
        resource with another name used the consent for that disk.
        """
        ...

    async def spend(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        """Mark a `formatConsent` value as used, so that it can no longer permit a `mkfs`."""
        ...


class NoConsents:
    """A `Consents` for use without a store. It never permits formatting a disk."""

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
