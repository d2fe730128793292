"""Time-outs that do not count the time for which an action only waits for its turn.

`binding` limits a start or a stop. Who lets it wait, because too much runs at once, says for how
long: otherwise a busy server would call healthy resources broken.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar

_timer: ContextVar[asyncio.Timeout | None] = ContextVar("timer", default=None)
_tell: ContextVar[Callable[[str], None] | None] = ContextVar("tell", default=None)


@asynccontextmanager
async def limited(seconds: float) -> AsyncIterator[None]:
    """Raise `TimeoutError` if the block takes longer, without the time in `in_turn`."""
    async with asyncio.timeout(seconds) as timer:
        token = _timer.set(timer)
        try:
            yield
        finally:
            _timer.reset(token)


def extend(seconds: float) -> None:
    """Give the enclosing `limited` block, if there is one, at least `seconds` from now."""
    timer = _timer.get()
    if timer is not None and (until := timer.when()) is not None:
        with suppress(RuntimeError):  # it has expired, or this task has outlived the block
            timer.reschedule(max(until, asyncio.get_running_loop().time() + seconds))


@contextmanager
def reporting(tell: Callable[[str], None]) -> Iterator[None]:
    """Pass on to `tell` what the block says with `report`, and "" at its end."""
    token = _tell.set(tell)
    try:
        yield
    finally:
        _tell.reset(token)
        tell("")


def report(progress: str) -> None:
    """Say why the current action takes long, for the status of its resource."""
    if (tell := _tell.get()) is not None:
        tell(progress)


@asynccontextmanager
async def in_turn(turns: asyncio.Semaphore) -> AsyncIterator[None]:
    """Wait for a turn, without any limit, then run the block."""
    timer, loop = _timer.get(), asyncio.get_running_loop()
    until, began = timer.when() if timer is not None else None, loop.time()
    if timer is not None and until is not None:
        timer.reschedule(None)
    try:
        await turns.acquire()
    finally:
        if timer is not None and until is not None:
            timer.reschedule(until + loop.time() - began)
    try:
        yield
    finally:
        turns.release()
