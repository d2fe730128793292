"""Limits the CPU time that rendering pages may take for one account.

The same process also answers load balancers and other users, so one user must not occupy it.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache

from clusterctl.web.api.site import Site
from clusterctl.web.api.visit import Visit
from reconciler.ports.clock import Clock

BURST_S = 2.0
SHARE = 0.25
"""The part of one core that an account may use once its burst is spent."""


class Allowance:
    def __init__(self, clock: Clock) -> None:
        self._clock, self._paid_at = clock, clock.now()

    @property
    def wait_s(self) -> float:
        return max(0.0, self._paid_at - self._clock.now() - BURST_S / SHARE)

    async def wait(self) -> None:
        while seconds := self.wait_s:
            await self._clock.sleep(seconds)

    @contextmanager
    def charged(self) -> Iterator[None]:
        """Charge the block's CPU time on this thread to the account. The block must not await."""
        began = time.thread_time()
        try:
            yield
        finally:
            used_s = time.thread_time() - began
            self._paid_at = max(self._paid_at, self._clock.now()) + used_s / SHARE


def allowance_of(visit: Visit, purpose: str = "pages") -> Allowance:
    return _allowance(visit.site, visit.caller.name, purpose)


@lru_cache(maxsize=1024)
def _allowance(site: Site, _name: str, _purpose: str) -> Allowance:
    return Allowance(site.connection.clock)
