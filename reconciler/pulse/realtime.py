"""Protects this process from delays: real-time policy, locked memory, no garbage collection."""

import ctypes
import gc
import os
import resource
from contextlib import suppress

PRIORITY = 50
BUSY_SHARE = 0.8
CALM_SHARE = 0.4
FLOOD = 5000  # refused datagrams between two checks
_BUSY_NICE = -20
_MCL_CURRENT_FUTURE = 3


def harden() -> tuple[bool, bool, list[str]]:
    """Request real-time scheduling and locked memory for this process.

    Return whether each of the two is in effect, and a list of warnings. A step that is not
    permitted causes a warning, not an error.
    """
    warnings: list[str] = []
    realtime = locked = False
    try:
        _schedule(os.SCHED_RR, PRIORITY)
        realtime = True
    except OSError as error:
        warnings.append(
            f"real-time priority was refused ({error.strerror}): use profile no-realtime"
        )
    if os.geteuid() == 0 or resource.getrlimit(resource.RLIMIT_MEMLOCK)[0] < 0:
        locked = ctypes.CDLL(None).mlockall(_MCL_CURRENT_FUTURE) == 0
    if not locked:
        warnings.append("memory is not locked: swapping may delay heartbeats")
    gc.collect()
    gc.freeze()
    gc.disable()
    return realtime, locked, warnings


def _schedule(policy: int, priority: int) -> None:
    os.sched_setscheduler(0, policy | os.SCHED_RESET_ON_FORK, os.sched_param(priority))


class Share:
    """Limits the daemon's CPU use during a flood of datagrams, to protect the agent and etcd.

    During the flood the daemon does all its usual work, but at the highest priority that is not
    real-time.
    """

    def __init__(self, now: float, used_s: float) -> None:
        self._since, self._used_s = now, used_s
        self._refused = 0
        self.is_lowered = False

    def bound(self, now: float, used_s: float, refused: int) -> None:
        """Leave or re-enter real-time scheduling, based on CPU time and rejected datagrams."""
        share = (used_s - self._used_s) / max(now - self._since, 1.0)
        self._since, self._used_s = now, used_s
        is_flooded, self._refused = refused - self._refused > FLOOD, refused
        with suppress(OSError):  # it stays as it is, and tries again
            if share > BUSY_SHARE and is_flooded:
                os.setpriority(os.PRIO_PROCESS, 0, _BUSY_NICE)
                _schedule(os.SCHED_OTHER, 0)
                self.is_lowered = True
            elif self.is_lowered and (share < CALM_SHARE or not is_flooded):
                _schedule(os.SCHED_RR, PRIORITY)
                self.is_lowered = False
