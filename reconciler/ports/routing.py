"""Questions to the routing daemon of this server. The daemon's configuration is never changed."""

from dataclasses import dataclass
from typing import Literal, Protocol


@dataclass(frozen=True, slots=True)
class RoutingDaemon:
    """BIRD with its control socket, or FRR with the directory of its sockets."""

    kind: Literal["bird", "frr"]
    path: str


class Routing(Protocol):
    """Every method raises `HostError` if the daemon is missing, too old, refuses or hangs."""

    async def sessions(self, daemon: RoutingDaemon) -> tuple[str, ...]:
        """Return the sessions of BGP, OSPF and RIP over which a route could be announced now."""
        ...

    async def announced(self, daemon: RoutingDaemon, route: str, interface: str) -> tuple[str, ...]:
        """Return the sessions that get this server's own route, such as "192.0.2.1/32"."""
        ...

    async def ended(self, daemon: RoutingDaemon) -> None:
        """Return when the daemon ends."""
        ...
