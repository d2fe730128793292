"""Queries this server's routing daemon. The daemon's configuration is never changed."""

from dataclasses import dataclass
from typing import Literal, Protocol


@dataclass(frozen=True, slots=True)
class RoutingDaemon:
    """A routing daemon's address: BIRD's control socket, or the directory of FRR's sockets."""

    kind: Literal["bird", "frr"]
    path: str


class Routing(Protocol):
    """Queries BIRD or FRR.

    Raises `HostError` if the daemon is missing, too old, refuses or hangs.
    """

    async def sessions(self, daemon: RoutingDaemon) -> tuple[str, ...]:
        """Return the sessions of BGP, OSPF and RIP over which a route could be announced now."""
        ...

    async def announced(self, daemon: RoutingDaemon, route: str, interface: str) -> tuple[str, ...]:
        """Return the sessions over which this local route, such as "192.0.2.1/32", is announced."""
        ...

    async def ended(self, daemon: RoutingDaemon) -> None:
        """Wait until the routing daemon exits."""
        ...
