"""Notices when the agent's own directories are full or read-only."""

import asyncio
import errno
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TextIO

from reconciler.files import replace_file
from reconciler.ports.clock import Clock
from reconciler.ports.events import Events

CHECK_INTERVAL_S = 5.0
CHECK_TIMEOUT_S = 2.0
_STATES = {errno.ENOSPC: "is full", errno.EDQUOT: "is full", errno.EROFS: "is read-only"}


class SystemDisk:
    """Checks the agent's directories. `problems` names those that were last found unwritable."""

    def __init__(self, directories: Sequence[Path], clock: Clock, events: Events) -> None:
        self._directories, self._clock, self._events = directories, clock, events
        self.problems: tuple[str, ...] = ()
        self._check: asyncio.Future[tuple[str, ...]] | None = None

    async def run(self, on_change: Callable[[], None]) -> None:
        while True:
            found = await self._shared_check()
            if found != self.problems:
                self.problems = found
                if found:
                    self._events.emit("system_disk_unwritable", reason="; ".join(found))
                else:
                    self._events.emit("system_disk_writable")
                on_change()
            await self._clock.sleep(CHECK_INTERVAL_S)

    async def current_problems(self) -> tuple[str, ...]:
        """Check now. If the disk is too slow, return the result of the last check."""
        try:
            async with asyncio.timeout(CHECK_TIMEOUT_S):
                return await self._shared_check()
        except TimeoutError:
            return self.problems

    async def _shared_check(self) -> tuple[str, ...]:
        """Check the directories, or wait for the result of a check that is already running.

        Two checks at once would remove each other's test file.
        """
        if self._check is None or self._check.done():
            self._check = asyncio.get_running_loop().run_in_executor(None, self.check)
        return await asyncio.shield(self._check)

    def check(self) -> tuple[str, ...]:
        states = ((directory, _state(directory)) for directory in self._directories)
        return tuple(f"the disk of {directory} {state}" for directory, state in states if state)


def _state(directory: Path) -> str:
    probe = directory / ".write-probe"
    try:
        # Only a write shows that a file system has given up after an error.
        replace_file(probe, bytes(4096))
        probe.unlink()
        space = os.statvfs(directory)
    except OSError as error:
        return _STATES.get(error.errno or 0, f"cannot be written: {error.strerror}")
    # Root can still use the reserved blocks when services cannot write any more.
    return "is full" if space.f_blocks and not space.f_bavail else ""


class LossyLog:
    """A log stream that drops what it cannot write, so that a full disk does not end the agent."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> None:
        with suppress(OSError):
            self._stream.write(text)

    def flush(self) -> None:
        with suppress(OSError):
            self._stream.flush()
