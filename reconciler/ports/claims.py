"""Local records of running resources that have neither a process nor an address of their own.

A claim says that a resource was started here, and at which epoch. It outlives the agent, but not
the boot.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol


@dataclass(frozen=True, slots=True)
class ResourceClaim:
    """What one resource holds on this server. `started` is False until its start is complete.

    `mount_point` is where it has mounted a remote file system, which is never detached lazily if it
    is `exclusive`. `held` describes anything else, in the resource type's own terms. `problem` says
    what its background upkeep fails to do.
    """

    epoch: int
    started: bool = False
    mount_point: str = ""
    exclusive: bool = False
    held: str = ""
    problem: str = ""


class Claims(Protocol):
    """The claims of this server, by resource. Every method raises `HostError`."""

    def all(self) -> Mapping[str, ResourceClaim]:
        """Return every claim, whichever agent made it."""
        ...

    def put(self, resource: str, claim: ResourceClaim) -> None:
        """Record a claim, or replace it."""
        ...

    async def drop(self, resource: str) -> None:
        """Forget a claim. It may be gone already."""
        ...

    async def changed(self) -> None:
        """Wait for the next change of a claim."""
        ...
