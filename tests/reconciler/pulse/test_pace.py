"""A new timing does not reach all servers at once. No server is called silent because of that."""

import gc
import os
import time

import pytest

from reconciler.pulse import process
from reconciler.pulse.process import Pulse
from tests.reconciler.pulse.pace_setup import configuration
from tests.reconciler.pulse.pace_setup import pulse as pulse


def test_a_pulse_that_does_not_run_leaves_its_process_as_it_is(pulse: Pulse) -> None:
    """Otherwise, all later tests ran in real time, and took the machine from everything else."""
    assert pulse is not None
    assert os.sched_getscheduler(0) == os.SCHED_OTHER
    assert gc.isenabled()


@pytest.mark.parametrize(("before", "after"), [((0.05, 4), (0.5, 6)), ((0.5, 6), (0.05, 4))])
def test_for_a_while_the_faster_one_is_sent_and_the_slower_one_expected(
    pulse: Pulse, before: tuple[float, int], after: tuple[float, int]
) -> None:
    now = time.monotonic()
    assert pulse._obey(configuration(*before), now)["op"] == "configured"
    assert pulse._obey(configuration(*after), now)["op"] == "configured"

    def pace(now: float) -> tuple[float, float]:
        judge = pulse._judge
        assert judge is not None
        pulse._tick_at = now
        pulse._next_tick(now)
        return round(pulse._tick_at - now, 3), judge.settings.interval * judge.settings.misses

    assert pace(now) == (0.05, 3.0)
    pulse._upkeep(now + 1.0)
    assert pace(now + 1.0) == (0.05, 3.0)
    pulse._upkeep(now + process._SETTLE_S)
    assert pace(now + process._SETTLE_S) == (after[0], after[0] * after[1])
