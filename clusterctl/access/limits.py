"""Provides rate limits. Each server counts independently."""

import math
from contextlib import ExitStack

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from reconciler.ports.clock import Clock

MAX_COUNTED = 10_000


class TooOften(Failure):
    def __init__(self, wait_s: int) -> None:
        super().__init__(f"too many requests; try again in {wait_s} s", ExitCode.REFUSED)
        self.wait_s = wait_s


class RateLimit:
    """A rate limit that allows each name `burst` uses at once, and then one use every `every_s`."""

    def __init__(self, clock: Clock, burst: int, every_s: float) -> None:
        self._clock, self._burst, self._every_s = clock, burst, every_s
        self._free_at: dict[str, float] = {}

    def take(self, name: str) -> None:
        """Count one request against the rate limit. Raises `TooOften` if it is exceeded."""
        now = self._clock.now()
        free_at = max(now, self._free_at.get(name, now))
        if (wait_s := free_at - now - (self._burst - 1) * self._every_s) > 1e-6:
            raise TooOften(math.ceil(wait_s))
        self._free_at.pop(name, None)
        self._free_at[name] = free_at + self._every_s
        if len(self._free_at) > MAX_COUNTED:
            del self._free_at[next(iter(self._free_at))]

    def give_back(self, name: str) -> None:
        if name in self._free_at:
            self._free_at[name] -= self._every_s


def take_all(limits: dict[RateLimit, str]) -> dict[RateLimit, str]:
    """Count one use in all of these rate limits, and return them.

    If any limit is exceeded, count nothing and raise `TooOften`.
    """
    with ExitStack() as undo:
        for limit, name in limits.items():
            limit.take(name)
            undo.callback(limit.give_back, name)
        undo.pop_all()
    return limits
