"""Virtual machines that libvirt's system daemon runs on this server. libvirt calls them domains.

`adapters.linux.domains` implements this port.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

from reconciler.ports.driver import Permit


class DomainState(StrEnum):
    """The state of a domain, as libvirt reports it.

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
    """The current state of a domain. `arrived` means that it came here by live migration."""

    state: DomainState
    arrived: bool = False


@dataclass(frozen=True, slots=True)
class Definition:
    """A summary of a domain's definition.

    `facts` should be equal on all servers. `paths` are files that change when the domain is
    defined, started or set to start at boot.
    """

    autostart: bool = False
    program: str = ""
    needs_kvm: bool = False
    images: tuple[str, ...] = ()
    bridges: tuple[str, ...] = ()
    facts: tuple[tuple[str, str], ...] = ()
    paths: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class DomainClaim:
    """The record that a resource has been managing a libvirt domain since `epoch`.

    `started` means that the domain's QEMU process has been observed.
    """

    domain: str
    epoch: int
    started: bool = False


@dataclass(frozen=True, slots=True)
class Route:
    """The migration route to `server`, whose libvirt is at `uri`.

    The guest's memory is sent to `receiver` ("ADDRESS:PORT") with TLS. If there is no receiver, it
    is sent through the connection to `uri`. `bandwidth` is in bytes per second; 0 means no limit.
    """

    server: str
    uri: str
    receiver: str
    downtime_s: float
    bandwidth: int


class Domains(Protocol):
    """Manages libvirt domains by name. All methods raise `HostError`.

    The caller must set a timeout for `create`, `resume`, `migrate`, `ping` and `changed`; the
    others have their own.
    """

    def claims(self) -> Mapping[str, DomainClaim]:
        """Return the libvirt domain that each resource manages, even after an agent restart."""
        ...

    def claim(self, resource: str, claim: DomainClaim) -> None:
        """Record that a resource manages a libvirt domain.

        From now on, the domain is killed with the rest of its group if the dead-man timer expires.
        """
        ...

    def disclaim(self, resource: str) -> None: ...

    def pid(self, domain: str) -> int | None:
        """Return the pid of the domain's QEMU process, or None. Works without libvirtd."""
        ...

    async def look(self, domain: str) -> DomainView: ...

    async def definition(self, domain: str) -> Definition | None:
        """Return the domain's definition, or None if it is not defined on this server."""
        ...

    async def create(self, domain: str, permit: Permit) -> None:
        """Start the domain with the guest paused before it boots. Saved memory is discarded."""
        ...

    async def resume(self, domain: str, permit: Permit) -> None: ...

    async def shut_down(self, domain: str) -> None:
        """Ask the guest to shut down, and return at once."""
        ...

    async def end(self, domain: str, grace_s: float) -> None:
        """Terminate the domain's QEMU, by force after `grace_s`, and wait.

        Works without libvirtd.
        """
        ...

    async def migrate(self, domain: str, route: Route, tell: Callable[[int], None]) -> None:
        """Live-migrate the domain, and wait until it is paused on the target and gone here.

        `tell` receives the percentage that is copied. Cancelling aborts the migration.
        """
        ...

    async def ping(self, domain: str) -> None:
        """Wait until the guest agent answers."""
        ...

    async def changed(self, domain: str) -> None:
        """Wait until the domain may have changed, or libvirtd has exited."""
        ...
