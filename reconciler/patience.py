"""Timeouts that exclude stalls of this server and time spent waiting for a free slot.

`binding` sets a timeout for each start or stop. Code that queues such an action, because too much
runs at once, reports the wait: otherwise a busy server would declare healthy resources failed.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar

_POLL_S = 0.5
_LATE_S = 0.25
_BEFORE_END_S = 0.001
_MAX_STALLED_S = 120.0
"""The most stall time that a timeout excludes; equal to the maximum `stallTolerance`.

The limit ensures that timeouts expire even on a server that stalls constantly.
"""

_timer: ContextVar[asyncio.Timeout | None] = ContextVar("timer", default=None)
_tell: ContextVar[Callable[[str], None] | None] = ContextVar("tell", default=None)


@asynccontextmanager
async def awake_timeout(seconds: float | None) -> AsyncIterator[asyncio.Timeout]:
    """Time out like `asyncio.timeout`, but exclude the time for which this process was stalled.

    The timed work could not progress during the stall. Otherwise a stop could time out because of a
    stall, and reset a healthy server.
    """
    loop, credit_s = asyncio.get_running_loop(), _MAX_STALLED_S
    handle: asyncio.TimerHandle | None = None

    def look(since: float, due: float) -> None:
        nonlocal handle, credit_s
        now, until = loop.time(), timer.when()
        if timer.expired():
            return
        if until is not None and now - due > _LATE_S:
            stalled_s = min(now - since, credit_s)
            credit_s -= stalled_s
            until += stalled_s
            timer.reschedule(until)
        due = now + _POLL_S
        # After a stall, overdue callbacks run in time order, and this one must be first.
        if until is not None and until - now > 2 * _BEFORE_END_S:
            due = min(due, until - _BEFORE_END_S)
        handle = loop.call_at(due, look, now, due)

    async with asyncio.timeout(seconds) as timer:
        look(loop.time(), loop.time())
        try:
            yield timer
        finally:
            if handle is not None:
                handle.cancel()


@asynccontextmanager
async def limited(seconds: float) -> AsyncIterator[None]:
    """Raise `TimeoutError` if the block takes too long, not counting stalls and `in_turn` waits."""
    async with awake_timeout(seconds) as timer:
        token = _timer.set(timer)
        try:
            yield
        finally:
            _timer.reset(token)


def extend(seconds: float) -> None:
    """Extend the enclosing `limited` timeout, if any, to at least `seconds` from now."""
    timer = _timer.get()
    if timer is not None and (until := timer.when()) is not None:
        with suppress(RuntimeError):  # it has expired, or this task has outlived the block
            timer.reschedule(max(until, asyncio.get_running_loop().time() + seconds))


@contextmanager
def reporting(tell: Callable[[str], None]) -> Iterator[None]:
    """Forward the block's `report` messages to `tell`, and send "" when the block ends."""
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
    """Wait for a free slot, without a timeout, then run the block."""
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
