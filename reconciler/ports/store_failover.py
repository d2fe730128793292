"""Lets the etcd client switch members as soon as heartbeats show that a server is gone."""

from collections.abc import Callable, Collection
from typing import Protocol


class StoreFailover(Protocol):
    """Tells the etcd client which members are probably down.

    These hints only save time: without them, the client switches members after a timeout.
    """

    def avoid(self, addresses: Collection[str]) -> None:
        """Try the etcd member at these addresses last, until it answers again."""

    def leave(self, addresses: Collection[str]) -> None:
        """Avoid the etcd member at these addresses, and move its watches to another member."""

    async def is_lost_leader(self, server: str, timeout_s: float) -> bool:  # noqa: ARG002
        """Return False. This is deprecated, because etcd replaces a lost leader by itself."""
        return False

    async def replace_leader(
        self,
        server: str,  # noqa: ARG002
        timeout_s: float,  # noqa: ARG002
        is_wanted: Callable[[], bool],  # noqa: ARG002
    ) -> str | None:
        """Return None. This is deprecated, because forcing an election is no public interface."""
        return None
