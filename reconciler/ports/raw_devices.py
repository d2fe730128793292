"""The block devices of disks without a file system. `adapters.linux.raw_devices` implements it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from reconciler.ports.driver import Permit


@dataclass(frozen=True, slots=True)
class RawDevice:
    """The device `node` that a resource has offered under `path` since `epoch`.

    `volume` is "" for an undivided disk. A device that is not `usable` has lost its path or its
    disk, but may still be open.
    """

    volume: str
    path: str
    node: str
    epoch: int
    usable: bool = True


class RawDevices(Protocol):
    """Offers disks to programs under stable paths, and takes them back.

    Every call returns in bounded time, and may raise `HostError` or `PermitExpired`.
    """

    def all(self) -> Mapping[str, tuple[RawDevice, ...]]:
        """Return the devices not yet proven closed, by resource. They survive agent restarts."""
        ...

    def path(self, resource: str, volume: str) -> str:
        """Return the path that a volume has while it is offered."""
        ...

    async def offer(
        self,
        resource: str,
        volume: str,
        disk: str,
        permit: Permit,
        *,
        offset: int = 0,
        size: int = 0,
        direct: bool = False,
    ) -> None:
        """Attach a disk to a loop device, and create its path. The permit is checked right before.

        `offset` and `size` are as in `Volumes.attach`. With `direct`, the path leads to the device
        `disk` itself. Nothing is written to the disk.
        """
        ...

    async def withdraw(self, resource: str, volume: str, grace_s: float, limit_s: float) -> str:
        """Remove a volume's path, and wait until its device is flushed and closed.

        Programs that have it open get SIGTERM, and SIGKILL after `grace_s`. Return a description of
        them. Raises `HostError` if anything still holds the device.
        """
        ...

    async def end_writers(self, device: str, grace_s: float, limit_s: float) -> str:
        """End the programs that have a disk open for writing under its own name, and flush it.

        Return a description of them. Raises `HostError` if it can still be written to.
        """
        ...
