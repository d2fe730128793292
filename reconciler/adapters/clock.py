"""Provides the real system clock to the agent, and to tests that use real processes."""

import asyncio
import os
import time
from collections.abc import Callable
from pathlib import Path

# For labs only: names a file with an offset of the wall clock in seconds. It is used to show that
# safety does not depend on the wall clock.
OFFSET_VARIABLE = "CLUSTERCTL_WALL_OFFSET_FILE"


class MonotonicClock:
    """Implements `ports.clock.Clock` with CLOCK_MONOTONIC, which all local processes share."""

    def __init__(self) -> None:
        named = os.environ.get(OFFSET_VARIABLE)
        self._offset_file = Path(named) if named else None

    def now(self) -> float:
        return time.monotonic()

    def wall(self) -> float:
        return time.time() + self._offset_s()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def after(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        return asyncio.get_running_loop().call_later(seconds, act).cancel

    def _offset_s(self) -> float:
        if self._offset_file is None:
            return 0.0
        try:
            return float(self._offset_file.read_text())
        except (OSError, ValueError):
            return 0.0  # no offset is set
