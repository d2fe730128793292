"""Virtual machines that libvirt's system daemon runs on this server. libvirt calls them domains.

`adapters.linux.domains` implements this port.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

from reconciler.ports.driver import Permit


class DomainState(StrEnum):
    """What libvirt says of a domain.

    BUSY: libvirt has paused it for a job of its own, such as a snapshot or a migration.
    MOVED: it is off here, because it was migrated to another server.
    """

    UNDEFINED = "undefined"
    OFF = "off"
    MOVED = "moved"
    CRASHED = "crashed"
    RUNNING = "running"
    BUSY = "busy"
    PAUSED = "paused"
    IO_ERROR = "io-error"
    ASLEEP = "asleep"


@dataclass(frozen=True, slots=True)
class DomainView:
    """One domain now. `arrived` means that it runs here since a migration, not since a boot."""

    state: DomainState
    arrived: bool = False


@dataclass(frozen=True, slots=True)
class Definition:
    """What a domain is made of. `facts` should be equal on all servers. `paths` are files that
    change when it is defined, started or set to start at boot."""

    autostart: bool = False
    program: str = ""
    needs_kvm: bool = False
    images: tuple[str, ...] = ()
    bridges: tuple[str, ...] = ()
    facts: tuple[tuple[str, str], ...] = ()
    paths: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class DomainClaim:
    """A resource is in charge of this domain since `epoch`. `started`: its QEMU has been there."""

    domain: str
    epoch: int
    started: bool = False


@dataclass(frozen=True, slots=True)
class Route:
    """How a domain gets to `server`, whose libvirt is at `uri`.

    The memory goes to `receiver` ("ADDRESS:PORT") with TLS, or without one through the connection
    to `uri`. `bandwidth` is in bytes a second; 0 is no limit.
    """

    server: str
    uri: str
    receiver: str
    downtime_s: float
    bandwidth: int


class Domains(Protocol):
    """The domains by their names. All methods raise `HostError`.

    The caller bounds `create`, `resume`, `migrate`, `ping` and `changed`; others end by themselves.
    """

    def claims(self) -> Mapping[str, DomainClaim]:
        """Return the claims by resource, whichever agent made them."""
        ...

    def claim(self, resource: str, claim: DomainClaim) -> None:
        """Record a claim. From now on the dead-man ends the domain with the resource's group."""
        ...

    def disclaim(self, resource: str) -> None: ...

    def pid(self, domain: str) -> int | None:
        """Return the process of the domain's QEMU, or None. Needs no daemon."""
        ...

    async def look(self, domain: str) -> DomainView: ...

    async def definition(self, domain: str) -> Definition | None:
        """Return None if the domain is not defined on this server."""
        ...

    async def create(self, domain: str, permit: Permit) -> None:
        """Start its QEMU with the guest paused before its boot. Saved memory is discarded."""
        ...

    async def resume(self, domain: str, permit: Permit) -> None: ...

    async def shut_down(self, domain: str) -> None:
        """Ask the guest to shut down, and return at once."""
        ...

    async def end(self, domain: str, grace_s: float) -> None:
        """End its QEMU, by force after `grace_s`. Return when it is gone. Needs no daemon."""
        ...

    async def migrate(self, domain: str, route: Route, tell: Callable[[int], None]) -> None:
        """Return when the domain is paused on the other server, and gone here.

        `tell` gets the percentage that is copied. Cancelling aborts the copy.
        """
        ...

    async def ping(self, domain: str) -> None:
        """Return when the agent inside the guest has answered."""
        ...

    async def changed(self, domain: str) -> None:
        """Return when the domain may have changed, or the daemon has gone."""
        ...
