"""What the store's client can do when heartbeats say that a member's server is gone."""

from collections.abc import Collection
from typing import Protocol


class StoreFailover(Protocol):
    """All of it only saves time. Without it, time-outs lead to the same end."""

    def avoid(self, addresses: Collection[str]) -> None:
        """Ask the member at these addresses last, until it answers again."""

    def leave(self, addresses: Collection[str]) -> None:
        """Avoid it, and continue its watches at another member."""
