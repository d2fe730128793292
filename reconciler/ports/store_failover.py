"""Lets the etcd client switch members as soon as heartbeats show that a server is gone."""

from collections.abc import Collection
from typing import Protocol


class StoreFailover(Protocol):
    """Tells the etcd client which members are probably down.

    These hints only save time: without them, the client switches members after a timeout.
    """

    def avoid(self, addresses: Collection[str]) -> None:
        """Try the etcd member at these addresses last, until it answers again."""

    def leave(self, addresses: Collection[str]) -> None:
        """Avoid the etcd member at these addresses, and move its watches to another member."""
