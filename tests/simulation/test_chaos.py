"""Random faults on the real loops: no rule is ever broken, and all converges once they end.

Replay a seed that fails with `python -m tests.simulation --seed N --trace`, make it small with
`--shrink`.
"""

import sys
from concurrent.futures import ProcessPoolExecutor

import pytest

from tests.support.simulator.chaos import run_seed
from tests.support.simulator.faults import Fault
from tests.support.simulator.variants import Variant

WORKERS = 2
BATCH = 100
"""Seeds per test, so that even a slow machine stays far below the timeout."""


def _violation(seed: int) -> tuple[int, str | None]:
    return seed, run_seed(seed).violation


def broken(seeds: range) -> dict[int, str]:
    """Seeds with a violation; each chooses three or five servers."""
    with ProcessPoolExecutor(WORKERS) as pool:
        found = pool.map(_violation, seeds, chunksize=5)
        return {seed: violation for seed, violation in found if violation is not None}


@pytest.mark.parametrize("seed", range(4))
def test_every_promise_is_kept_under_chaos(seed: int) -> None:
    assert run_seed(seed).violation is None


def test_the_operator_ends_a_late_power_cut_although_a_wish_waits_for_the_store() -> None:
    """As in pair seed 88710590, n2 loses power after the calm has begun, and n1 has just booted."""
    schedule = (
        Fault(55.0, "power", ("n2", 0.5)),
        Fault(55.0, "power", ("n1", None)),
        Fault(55.5, "hold", ("n2", 20.0)),
        Fault(56.5, "power_two", ("n1", "n2", 5.0, 39.0)),
    )
    outcome = run_seed(1, 2, schedule, Variant())
    assert outcome.violation is None
    assert any(line.endswith("power server=n2 on=True by=operator") for line in outcome.trace)


def test_the_operator_repeats_a_start_that_a_slow_fence_refused() -> None:
    """On Python 3.11, the only server for group b is being fenced until 45 s into the calm."""
    outcome = run_seed(87336587, 2)
    assert outcome.violation is None
    if sys.version_info[:2] == (3, 11):
        assert sum("group b (n2: being fenced" in line for line in outcome.trace) == 2


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("first", range(0, 2000, BATCH))
def test_every_promise_is_kept_under_2000_seeds(first: int) -> None:
    assert broken(range(first, first + BATCH)) == {}
