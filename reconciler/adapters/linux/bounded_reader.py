"""Reads files in a thread, with a timeout, although a read from a hung mount cannot be ended."""

import asyncio
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, TypeVar

from reconciler.ports.host import HostError, NoThread

_Result = TypeVar("_Result")


def in_own_thread(call: Callable[[], _Result], name: str) -> Future[_Result]:
    """Run the call in a dedicated thread. Raises `NoThread`.

    In asyncio's pool, hanging calls would occupy all threads and prevent the agent from exiting.
    """
    outcome: Future[_Result] = Future()

    def run() -> None:
        if outcome.set_running_or_notify_cancel():
            try:
                outcome.set_result(call())
            except Exception as error:  # noqa: BLE001 - the caller gets it
                outcome.set_exception(error)

    try:
        threading.Thread(target=run, name=name, daemon=True).start()
    except RuntimeError as error:
        raise NoThread(str(error)) from error
    return outcome


class BoundedReader:
    """Runs one read at a time, so that a hung mount costs one thread and one wait."""

    def __init__(self, timeout_s: float) -> None:
        self._timeout_s, self._deadline = timeout_s, 0.0
        self._last: Future[Any] | None = None

    async def read(self, work: Callable[[], _Result]) -> _Result:
        """Return the result of `work`. Raises `HostError` while it or an earlier read hangs."""
        while self._last is not None and not self._last.done():
            await self._until_done(self._last)
        future = in_own_thread(work, "reader")
        self._last, self._deadline = future, time.monotonic() + self._timeout_s
        await self._until_done(future)
        return future.result()

    async def _until_done(self, future: Future[Any]) -> None:
        if (left_s := self._deadline - time.monotonic()) > 0:
            waited = asyncio.wrap_future(future)
            waited.add_done_callback(lambda done: done.exception())  # or asyncio would log it
            await asyncio.wait({waited}, timeout=left_s)
        if not future.done():
            raise HostError(f"no answer within {self._timeout_s:g} s")
