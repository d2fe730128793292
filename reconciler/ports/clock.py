"""The clock that the loops use."""

from collections.abc import Callable
from typing import Protocol


class Clock(Protocol):
    """A clock. Decisions use monotonic seconds; wall-clock seconds are only displayed."""

    def now(self) -> float:
        """Return the seconds of CLOCK_MONOTONIC, which all processes of this server share."""
        ...

    def wall(self) -> float:
        """Return the wall-clock time in seconds since 1970. It is for display only."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Suspend the caller for at least `seconds`."""
        ...

    def after(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        """Call `act` after `seconds`, and return a function that cancels the call.

        `act` must not raise.
        """
        ...
