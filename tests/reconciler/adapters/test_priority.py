"""A busy agent leaves real time, and takes it again when it is calm."""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from reconciler.adapters.linux.priority import bound_share, raise_priority


class Windows:
    """A clock with one share of the processor for each sleep. It notes the kernel's priority."""

    def __init__(self, *shares: float) -> None:
        self.shares, self.priorities = list(shares), list[int]()
        self.time = self.used = 0.0

    def now(self) -> float:
        return self.time

    async def sleep(self, seconds: float) -> None:
        self.priorities.append(os.sched_getparam(0).sched_priority)
        self.time += seconds
        self.used += seconds * self.shares.pop(0)


def test_real_time_ends_with_long_work_and_returns_after_it() -> None:
    clock = Windows(0.3, 0.9, 0.3, 0.1)

    def agent() -> None:
        if refused := raise_priority():
            pytest.skip(f"no real time: {refused}")
        with suppress(IndexError):  # the last window is over
            asyncio.run(bound_share(clock, lambda: clock.used))

    with ThreadPoolExecutor(1) as thread:  # priorities belong to threads
        thread.submit(agent).result()
    assert clock.priorities == [10, 10, 0, 0, 10]
