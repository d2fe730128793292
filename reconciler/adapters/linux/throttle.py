"""Limits how many programs are launched at a time.

Launching hundreds at once is no faster, and leaves the agent's store client no CPU time for its
lease renewals.
"""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

AT_ONCE = 2 * (os.cpu_count() or 1)
MAX_TURN_S = 0.5


class Throttle:
    """Limits concurrent launches with slots, which are granted in the order of the requests.

    A slot expires by itself, so a launch that hangs does not block the others.
    """

    def __init__(self, at_once: int = AT_ONCE, longest_s: float = MAX_TURN_S) -> None:
        self._free, self._longest_s = asyncio.Semaphore(at_once), longest_s

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[None]:
        await self._free.acquire()
        loop = asyncio.get_running_loop()
        held = loop.create_future()  # ends once, whether the timer or the caller is first
        held.add_done_callback(lambda _: self._free.release())
        timer = loop.call_later(self._longest_s, held.cancel)
        try:
            yield
        finally:
            timer.cancel()
            held.cancel()
