"""Names in the DNS, changed by signed updates (RFC 2136)."""

from dataclasses import dataclass
from typing import Protocol

from reconciler.ports.driver import Permit
from reconciler.secret_source import SecretSource


class NoNameServer(Exception):
    """No name server answered, or all reported a temporary failure. The message is one sentence."""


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
    """A DNS name with its addresses, and with `reverse` their PTR records.

    `owner` is written into a TXT record beside each; records without it are never changed. A repair
    also leaves records of a later epoch alone. A start does not, since another group has its own
    epochs.
    """

    name: str
    addresses: tuple[str, ...]
    ttl: int
    reverse: bool
    owner: str
    is_correction: bool = False


class Names(Protocol):
    """Updates DNS records. Every method raises `NoNameServer`, or `HostError` on a refusal."""

    async def check(self, servers: NameServers, wanted: HostName) -> None:
        """Check that the key is accepted and that the name is free or ours. Change nothing."""
        ...

    async def difference(self, servers: NameServers, wanted: HostName) -> str:
        """Describe how the addresses and PTR records differ from the desired ones; "" if equal."""
        ...

    async def publish(self, servers: NameServers, wanted: HostName, permit: Permit) -> None:
        """Replace the records. The permit is checked right before each update is sent."""
        ...

    async def withdraw(self, servers: NameServers, wanted: HostName, epoch: int) -> None:
        """Remove the records, unless a later epoch has published them."""
        ...
