"""The canary: a normal-priority process that reports that it still gets CPU time.

The heartbeat daemon has real-time priority, so it runs even when no other process does. It would
then feed the watchdog of a machine that serves no clients. To detect this, the daemon forks the
canary and listens for its reports.
"""

import ctypes
import os
import signal
import time
from contextlib import suppress
from typing import NoReturn

BEAT_S = 0.5
_PR_SET_PDEATHSIG = 1
_HIGHEST_DESCRIPTOR = 4096


class Canary:
    """A normal-priority child process that regularly reports that it gets CPU time.

    The method `watch` starts the process. Its descriptor becomes readable with each report.
    """

    def __init__(self) -> None:
        self._limit = 0.0
        self._pid, self._pipe = 0, -1
        self._heard_at = float("inf")

    def fileno(self) -> int:
        return self._pipe

    @property
    def lives(self) -> bool:
        return self._pid > 0

    def watch(self, limit: float, now: float) -> None:
        """Require the canary process to report at least once every `limit` seconds.

        A `limit` of 0 stops the canary.
        """
        if limit and not self._limit:
            self._heard_at = now
        self._limit = limit
        if not limit:
            self.close()

    def start(self) -> bool:
        """Start the canary process if it is enabled and not running.

        Return False if that fails: then it counts as silent.
        """
        if not self._limit or self.lives:
            return self.lives
        try:
            self._pipe, theirs = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
            self._pid = os.fork()
        except OSError:
            return False
        if self._pid == 0:
            _report_alive(theirs)
        os.close(theirs)
        return True

    def hear(self, now: float) -> None:
        """Read the canary process's reports, and detect whether it has exited."""
        try:
            said = os.read(self._pipe, 4096)
        except BlockingIOError:
            return
        if said:
            self._heard_at = now
        else:
            self.close()

    def silent_for(self, now: float) -> float:
        """Return the seconds since the canary process last reported, or 0 if it is turned off."""
        return max(0.0, now - self._heard_at) if self._limit else 0.0

    def is_stalled(self, now: float) -> bool:
        return self.silent_for(now) > self._limit > 0

    def close(self) -> None:
        if self._pipe >= 0:
            os.close(self._pipe)
        if self._pid:
            with suppress(ProcessLookupError):
                os.kill(self._pid, signal.SIGKILL)
            with suppress(ChildProcessError):
                os.waitpid(self._pid, 0)
        self._pid, self._pipe = 0, -1


def _report_alive(pipe: int) -> NoReturn:
    """Run the canary's loop in the child process, writing regularly to `pipe`.

    The child closes all other descriptors, and exits when its parent does.
    """
    try:
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        os.dup2(pipe, 3)
        os.closerange(4, _HIGHEST_DESCRIPTOR)
        while True:
            with suppress(BlockingIOError):
                os.write(3, b".")
            time.sleep(BEAT_S)
    finally:
        os._exit(0)
