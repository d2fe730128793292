"""Local records of running resources that have neither a process nor an address of their own.

A claim records that a resource was started on this server, and at which epoch. Claims survive a
restart of the agent, but not a reboot.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol


@dataclass(frozen=True, slots=True)
class ResourceClaim:
    """The record of what one resource uses on this server.

    `started` is False until the resource's start is complete. `mount_point` is where it has mounted
    a remote file system. An `exclusive` mount is never detached lazily. `held` describes anything
    else that it uses, in a form that the resource type defines. `problem` describes a failure of
    its background task.
    """

    epoch: int
    started: bool = False
    mount_point: str = ""
    exclusive: bool = False
    held: str = ""
    problem: str = ""


class Claims(Protocol):
    """The records (claims) of what each resource uses on this server.

    Every method may raise `HostError`.
    """

    def all(self) -> Mapping[str, ResourceClaim]:
        """Return all claims by resource name, including those made before an agent restart."""
        ...

    def put(self, resource: str, claim: ResourceClaim) -> None:
        """Save or replace the local record (claim) of what a resource uses on this server."""
        ...

    async def drop(self, resource: str) -> None:
        """Delete the local record (claim) of what a resource uses, if there is one."""
        ...

    async def changed(self) -> None:
        """Wait until the local record (claim) of a resource changes."""
        ...
