"""Random faults on the real loops: no rule is ever broken, and all converges once they end.

Replay a seed that fails with `python -m tests.simulation --seed N --trace`, make it small with
`--shrink`.
"""

from concurrent.futures import ProcessPoolExecutor

import pytest

from tests.support.simulator.chaos import CHAOS_S, run_seed
from tests.support.simulator.faults import Fault
from tests.support.simulator.variants import Variant

WORKERS = 2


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


@pytest.mark.parametrize(("before_calm_s", "cut"), [(6.0, ["n1", "n2"]), (4.0, ["n1"])])
def test_no_power_cut_begins_in_the_calm(before_calm_s: float, cut: list[str]) -> None:
    """A late cut would leave a pair without its store for longer than a group may wait."""
    fault = Fault(CHAOS_S - before_calm_s, "power_two", ("n1", "n2", 5.0, 39.0))
    outcome = run_seed(1, 2, (fault,), Variant(tolerance_s=4.0))
    cuts = [line for line in outcome.trace if line.endswith("on=False by=cord")]
    assert [line.split("server=")[1].split()[0] for line in cuts] == cut
    assert outcome.violation is None


@pytest.mark.long
@pytest.mark.timeout(7200)
def test_every_promise_is_kept_under_2000_seeds() -> None:
    assert broken(range(2000)) == {}
