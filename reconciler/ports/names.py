"""Names in the DNS, changed by signed updates (RFC 2136)."""

from dataclasses import dataclass
from typing import Protocol

from reconciler.ports.driver import Permit
from reconciler.secret_source import SecretSource


class NoNameServer(Exception):
    """No server answered, or all have a failure that may pass. The message is one sentence."""


@dataclass(frozen=True, slots=True)
class NameServers:
    """Servers that take updates, in the order in which they are tried, and the TSIG key."""

    addresses: tuple[str, ...]
    port: int
    timeout_s: float
    key_name: str
    algorithm: str
    secret: SecretSource


@dataclass(frozen=True, slots=True)
class HostName:
    """A name with its addresses, and with `reverse` their PTR records. `owner` is written into a
    TXT record beside each; records without it are never changed. A correction also leaves those
    of a later epoch alone. A start does not, since another group counts its epochs anew."""

    name: str
    addresses: tuple[str, ...]
    ttl: int
    reverse: bool
    owner: str
    is_correction: bool = False


class Names(Protocol):
    """Every method raises `NoNameServer`, or `HostError` if a server refuses."""

    async def check(self, servers: NameServers, wanted: HostName) -> None:
        """Find out that the key is accepted and that the name is free or ours. Change nothing."""
        ...

    async def difference(self, servers: NameServers, wanted: HostName) -> str:
        """Say how the addresses and PTR records differ from the wanted ones; "" if they do not."""
        ...

    async def publish(self, servers: NameServers, wanted: HostName, permit: Permit) -> None:
        """Replace the records. The permit is checked right before each update is sent."""
        ...

    async def withdraw(self, servers: NameServers, wanted: HostName, epoch: int) -> None:
        """Remove the records, unless a later epoch has published them."""
        ...
