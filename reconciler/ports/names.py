"""Names in the DNS, changed by signed updates (RFC 2136)."""

from dataclasses import dataclass
from typing import Protocol

from reconciler.ports.driver import Permit
from reconciler.secret_source import SecretSource


class NoNameServer(Exception):
    """No name server answered, or all reported a temporary failure. The message is one sentence."""


@dataclass(frozen=True, slots=True)
class NameServers:
    """The DNS servers that accept updates, in the order of preference, and their TSIG key."""

    addresses: tuple[str, ...]
    port: int
    timeout_s: float
    key_name: str
    algorithm: str
    secret: SecretSource


@dataclass(frozen=True, slots=True)
class HostName:
    """A DNS name and its addresses. With `reverse`, PTR records are managed too.

    `owner` is written into a TXT record next to each name; names without that TXT record are never
    changed. A repair does not change records that a later epoch published. A start does replace
    them, because they may come from another group, whose epochs are not comparable.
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
        """Check that the DNS server accepts the key, and that the name is unused or ours.

        Nothing is changed.
        """
        ...

    async def difference(self, servers: NameServers, wanted: HostName) -> str:
        """Describe how the addresses and PTR records differ from the desired ones; "" if equal."""
        ...

    async def publish(self, servers: NameServers, wanted: HostName, permit: Permit) -> None:
        """Replace the records. The permit is checked right before each update is sent."""
        ...

    async def withdraw(self, servers: NameServers, wanted: HostName, epoch: int) -> None:
        """Delete the name's DNS records, unless a later owner of the group has published them."""
        ...
