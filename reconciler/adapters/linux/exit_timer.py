"""Ends an agent whose loops were told to stop but do not, so that its supervisor restarts it.

Such an agent would otherwise stay alive without doing any work. Ending it abruptly is safe, because
it may be killed at any moment anyway.
"""

import asyncio
import os
import threading
from collections.abc import Callable

import structlog

TIMEOUT_S = 20.0


async def exit_if_stuck(code: Callable[[], int], timeout_s: float = TIMEOUT_S) -> None:
    """Wait until cancelled. Then exit with `code()` unless the process ends within the timeout."""
    loop = asyncio.get_running_loop()
    try:
        await loop.create_future()
    finally:
        timer = threading.Timer(timeout_s, _exit, (loop, code))
        timer.daemon = True
        timer.start()


def _exit(loop: asyncio.AbstractEventLoop, code: Callable[[], int]) -> None:
    try:
        tasks = sorted(map(repr, asyncio.all_tasks(loop)))
        structlog.get_logger("reconciler").error("agent_did_not_stop", tasks=tasks)
    finally:
        os._exit(code())
