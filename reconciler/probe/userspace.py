"""Checks the basics that every service needs: a new process, a thread, memory and a file."""

import os
import threading

from reconciler.probe.answer import Answer
from reconciler.probe.child import NoAnswer, answer_of
from reconciler.probe.result import Result, Settings, found


async def probe(settings: Settings, timeout_s: float) -> Answer:
    """Run the check in a new process. Settings: memory (bytes)."""
    try:
        return await answer_of("userspace", lambda: _work(settings["memory"]), timeout_s * 0.9)
    except NoAnswer:
        return found(Result.TIMEOUT, f"a new process did not finish within {timeout_s:g} s")
    except OSError as error:
        return found(Result.ERROR, f"no process can be started: {error.strerror}")


def _work(memory: int) -> Answer:
    try:
        thread = threading.Thread()
        thread.start()
        thread.join()
        with open(os.devnull, "wb") as file:
            file.write(b"\1" * memory)
    except (OSError, RuntimeError, MemoryError) as error:
        return found(Result.ERROR, f"a newly started test process failed: {error!r}")
    return found(
        Result.OK, "a new test process could start a thread, allocate memory and use a file"
    )
