"""What the store's client can do when heartbeats say that a member's server is gone."""

from collections.abc import Callable, Collection
from typing import Protocol


class StoreFailover(Protocol):
    """All of it only saves time. Without it, time-outs lead to the same end."""

    def avoid(self, addresses: Collection[str]) -> None:
        """Ask the member at these addresses last, until it answers again."""

    def leave(self, addresses: Collection[str]) -> None:
        """Avoid it, and continue its watches at another member."""

    async def is_lost_leader(self, server: str, timeout_s: float) -> bool:
        """Return whether this server's member leads, and showed no sign of life within the time.

        Raises `StoreError` if that cannot be found out.
        """

    async def replace_leader(
        self, server: str, timeout_s: float, is_wanted: Callable[[], bool]
    ) -> str | None:
        """Have the other members elect a leader now, and return its server.

        Return None, and do nothing, unless a majority answers and still follows this server's
        member, and `is_wanted` holds after their answers. `timeout_s` limits each step.
        Raises `StoreError` if nobody was elected.
        """
