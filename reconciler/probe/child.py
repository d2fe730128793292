"""Runs a function in a forked child, for calls that may hang in the kernel, as on a dead disk.

Such a child cannot be killed. It is abandoned, and no other child is started for the same target
while it hangs.
"""

import asyncio
import json
import os
import signal
import time
from collections.abc import Callable, Hashable
from contextlib import suppress
from typing import NoReturn

from reconciler.probe.answer import Answer, unknown

_stuck: dict[int, tuple[Hashable, float]] = {}
"""The target and start time of each killed child that is not reaped yet, by PID."""


class NoAnswer(Exception):
    """The child process did not answer in time.

    `hangs_s` is the number of seconds for which an earlier child has been hanging.
    """

    def __init__(self, hangs_s: float | None = None) -> None:
        super().__init__("no answer in time")
        self.hangs_s = hangs_s


async def answer_of(what: Hashable, work: Callable[[], Answer], timeout_s: float) -> Answer:
    """Run `work` in a forked child and return its result. Raises `NoAnswer`.

    `what` names the target, such as a disk, on which the child may hang.
    """
    # Reap the children of all targets, because a target may never be probed again.
    for pid in tuple(_stuck):
        if _is_over(pid):
            del _stuck[pid]
    for target, since in _stuck.values():
        if target == what:
            raise NoAnswer(time.monotonic() - since)
    began = time.monotonic()
    result, pid = _fork(work)
    said = bytearray()
    ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    asyncio.get_running_loop().add_reader(result, _read, result, said, ended)
    try:
        async with asyncio.timeout(timeout_s):
            await ended
    except TimeoutError:
        raise NoAnswer from None
    finally:
        asyncio.get_running_loop().remove_reader(result)
        os.close(result)
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        await _reap(pid, what, began)
    if not said:
        return unknown("the probe's child process was killed")
    answer: Answer = json.loads(said)
    return answer


def _read(result: int, said: bytearray, ended: "asyncio.Future[None]") -> None:
    data = os.read(result, 65536)
    if data:
        said += data
    elif not ended.done():
        ended.set_result(None)


async def _reap(pid: int, what: Hashable, began: float) -> None:
    """Wait briefly for a killed child, and record it as stuck if it has not exited.

    A killed child exits unless it is blocked on a disk.
    """
    cancelled: asyncio.CancelledError | None = None
    for _ in range(20):
        if _is_over(pid):
            break
        try:
            await asyncio.sleep(0.005)
        except asyncio.CancelledError as error:
            cancelled = error  # deferred, or the child would stay a zombie
    else:
        _stuck[pid] = (what, began)
    if cancelled is not None:
        raise cancelled


def _is_over(pid: int) -> bool:
    try:
        return os.waitpid(pid, os.WNOHANG) != (0, 0)
    except ChildProcessError:
        return True


def _fork(work: Callable[[], Answer]) -> tuple[int, int]:
    """Fork the child. Return the descriptor on which it responds, and its PID."""
    result, answer = os.pipe2(os.O_CLOEXEC)
    pid = os.fork()
    if pid == 0:
        _child(work, answer)
    os.close(answer)
    os.set_blocking(result, False)
    return result, pid


def _child(work: Callable[[], Answer], answer: int) -> NoReturn:
    """Run the work in the forked child. This never returns to the event loop."""
    try:
        signal.set_wakeup_fd(-1)
        os.closerange(3, answer)
        os.closerange(answer + 1, 1 << 16)
        said = work()
    except BaseException as error:  # noqa: BLE001 - this process must end here in any case
        said = unknown(f"{type(error).__name__}: {error}")
    with suppress(BaseException):
        os.write(answer, json.dumps(said).encode())
    os._exit(0)
