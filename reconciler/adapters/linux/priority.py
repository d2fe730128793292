"""Gives the agent real-time priority for as long as its CPU usage is low.

The priority lets the agent react quickly. But an agent that computes for long, as when hundreds of
groups start, would take CPU time from etcd and from its own etcd client threads. Its lease renewals
depend on both.
"""

import os
import time
from collections.abc import Callable
from contextlib import suppress

from reconciler.adapters.ticks import until_tick
from reconciler.ports.clock import Clock

REAL_TIME_PRIORITY = 10
BUSY_NICE = -10
WINDOW_S = 0.5
BUSY_SHARE = 0.4
CALM_SHARE = 0.2


def raise_priority() -> str | None:
    """Give this process a low real-time priority, which its children do not inherit.

    Return None on success, or the reason why the kernel refused.
    """
    try:
        flags = os.SCHED_RR | os.SCHED_RESET_ON_FORK
        os.sched_setscheduler(0, flags, os.sched_param(REAL_TIME_PRIORITY))
    except OSError as error:
        return error.strerror
    return None


def _lower_priority() -> None:
    with suppress(OSError):  # if it cannot stay ahead of ordinary processes, it stays as it is
        os.setpriority(os.PRIO_PROCESS, 0, BUSY_NICE)
        os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))


async def bound_share(clock: Clock, used_s: Callable[[], float] = time.thread_time) -> None:
    """Drop this thread's real-time priority whenever its CPU usage is high.

    Return at once if the thread has no real-time priority.
    """
    if os.sched_getscheduler(0) & ~os.SCHED_RESET_ON_FORK != os.SCHED_RR:
        return
    is_lowered = False
    while True:
        began, before = clock.now(), used_s()
        await clock.sleep(until_tick(began, WINDOW_S))
        share = (used_s() - before) / max(WINDOW_S, clock.now() - began)
        if share > BUSY_SHARE:
            _lower_priority()
            is_lowered = True
        elif is_lowered and share < CALM_SHARE:
            is_lowered = raise_priority() is not None
