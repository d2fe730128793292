"""A flooded pulse leaves real time, and takes it again when that is over."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from reconciler.pulse.realtime import FLOOD, PRIORITY, Share


def test_real_time_is_bounded_by_the_share_of_a_core() -> None:
    def pulse() -> list[int]:
        try:
            os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(PRIORITY))
        except PermissionError:
            pytest.skip("no real time")
        share, priorities = Share(0.0, 0.0), []
        for second, used_s in enumerate((0.7, 1.6, 2.1, 2.2, 3.2), start=1):
            share.bound(second, used_s, 2 * FLOOD * min(second, 4))  # then busy with heartbeats
            priorities.append(os.sched_getparam(0).sched_priority)
        return priorities

    with ThreadPoolExecutor(1) as thread:  # priorities belong to threads
        assert thread.submit(pulse).result() == [PRIORITY, 0, 0, PRIORITY, PRIORITY]
