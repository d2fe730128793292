"""Reads the scripts that a workload calls, even if a path is a device, a pipe or on a dead disk."""

import asyncio
import os
import stat
import threading
from concurrent.futures import Future
from pathlib import Path

from reconciler import patience
from reconciler.ports.host import HostError

MAX_BYTES = 128 * 1024
TIMEOUT_S = 2.0
MAX_HANGING = 16
_HEAD_BYTES = 512


class ScriptReader:
    """Reads scripts in dedicated threads, with at most one thread for a path that hangs."""

    def __init__(self) -> None:
        self._reads: dict[str, Future[str | None]] = {}
        self._hanging: set[str] = set()

    async def read(self, path: str) -> str | None:
        self._reads = {name: one for name, one in self._reads.items() if not one.done()}
        self._hanging &= self._reads.keys()
        if path in self._hanging or len(self._hanging) >= MAX_HANGING:
            raise HostError(f"{path} cannot be read: its disk does not answer")
        if (result := self._reads.get(path)) is None:
            result = self._reads[path] = Future()
            result.set_running_or_notify_cancel()
            try:
                threading.Thread(target=_deliver, args=(path, result), daemon=True).start()
            except RuntimeError as error:  # no memory, or the limit of tasks
                result.set_exception(HostError(f"{path} cannot be read: {error}"))
        patience.extend(2 * TIMEOUT_S)  # a stop must not fail for this
        try:
            async with asyncio.timeout(TIMEOUT_S):
                return await asyncio.wrap_future(result)
        except TimeoutError:
            self._hanging.add(path)
            raise HostError(f"{path} cannot be read: its disk does not answer") from None


def _deliver(path: str, result: Future[str | None]) -> None:
    try:
        result.set_result(_text(path))
    except (FileNotFoundError, NotADirectoryError, ValueError):
        result.set_result(None)
    except OSError as error:
        result.set_exception(HostError(f"{path} cannot be read: {error.strerror}"))


def _text(path: str) -> str | None:
    # Opening a device can have side effects, as with a watchdog. Files of /proc have no size, and
    # may block.
    found = Path(path).stat()
    if not stat.S_ISREG(found.st_mode) or not found.st_size:
        return None
    with os.fdopen(os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY), "rb") as file:
        head = file.read(_HEAD_BYTES)
        if b"\0" in head:
            return None
        if found.st_size > MAX_BYTES:
            raise OSError(0, f"the script is larger than {MAX_BYTES} bytes")
        return (head + file.read(MAX_BYTES)).decode(errors="replace")
