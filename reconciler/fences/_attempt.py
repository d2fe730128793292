"""Runs one operation on a fence device in its own thread, for types with blocking libraries.

The thread is a daemon, because a device that never answers must delay neither the agent nor its
exit.
"""

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable
from typing import TypeVar

from reconciler.ports.power import FenceError

_Result = TypeVar("_Result")
_LAST_WORDS_S = 0.25
_RETRY_S = 0.5


class TryAgainError(FenceError):
    """A temporary failure that is worth a retry: the device is busy, or a packet was lost."""


class Attempt:
    """One fence operation that runs in its own thread.

    `deadline` is in CLOCK_MONOTONIC seconds. The callback `fail` reports an error to the caller at
    once, before the thread cleans up.
    """

    def __init__(self, deadline: float) -> None:
        self.deadline = deadline
        self.fail: Callable[[FenceError], None] = lambda _: None
        self._abandoned = threading.Event()

    def abandon(self) -> None:
        """Mark the operation as abandoned by its caller. No command may be sent afterwards."""
        self._abandoned.set()

    def is_over(self) -> bool:
        """Return whether the operation has timed out or was abandoned."""
        return self._abandoned.is_set() or self.remaining() <= 0

    def check(self) -> None:
        """Raise `FenceError` if the operation has timed out or was abandoned."""
        if self.is_over():
            raise FenceError("the operation timed out")

    def remaining(self) -> float:
        return self.deadline - time.monotonic()

    def pause(self, seconds: float) -> None:
        """Sleep for `seconds`, but not beyond the operation's deadline."""
        self._abandoned.wait(max(0.0, min(seconds, self.remaining())))

    def persist(self, request: Callable[[], _Result]) -> _Result:
        """Retry a read-only request while the device is busy.

        At the deadline, raise the last error.
        """
        while True:
            try:
                return request()
            except TryAgainError:
                self.pause(_RETRY_S)
                if self.is_over():
                    raise


async def in_thread(
    work: Callable[[Attempt, Callable[[_Result], None]], None], timeout_s: float, name: str
) -> _Result:
    """Run `work(attempt, deliver)` in a daemon thread; return the value it passes to `deliver`.

    After that the thread may continue, for example to close its session, without delaying the
    caller. Raises `FenceError` at the timeout. The thread is left behind then, and cannot send
    commands any more.
    """
    loop = asyncio.get_running_loop()
    future: asyncio.Future[_Result] = loop.create_future()
    attempt = Attempt(time.monotonic() + timeout_s)

    def resolve(result: _Result | None, error: Exception | None) -> None:
        def settle() -> None:
            if future.done():
                return
            if error is not None:
                future.set_exception(error)
            else:
                future.set_result(result)  # type: ignore[arg-type]

        with contextlib.suppress(RuntimeError):  # the loop is closed, so nobody waits any more
            loop.call_soon_threadsafe(settle)

    attempt.fail = lambda error: resolve(None, error)

    def body() -> None:
        try:
            work(attempt, lambda result: resolve(result, None))
        except FenceError as error:
            resolve(None, error)
        except Exception as error:  # noqa: BLE001 - the port promises FenceError only
            resolve(None, FenceError(f"{name}: {type(error).__name__}: {error}"))

    threading.Thread(target=body, name=name, daemon=True).start()
    try:
        # The thread has a better error than this timeout, so give it a little more time.
        async with asyncio.timeout(timeout_s + _LAST_WORDS_S):
            return await future
    except TimeoutError:
        raise FenceError(f"{name} did not finish within {timeout_s:g} s") from None
    finally:
        attempt.abandon()
