"""The state of this server's network interfaces. `ports.host.Network` has these methods too."""

from collections.abc import Mapping
from typing import Protocol

from reconciler.ports.host import HeldAddress


class Links(Protocol):
    """Reports the state of network interfaces. Every call may raise `HostError`."""

    async def addresses(self) -> tuple[HeldAddress, ...]: ...

    async def carriers(self) -> Mapping[str, bool]:
        """Return for each interface whether it is up and has a carrier."""
        ...

    async def changed(self) -> None:
        """Wait until a link or an address has changed."""
        ...
