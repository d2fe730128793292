"""The way in which large clusters decide, forced on small ones under faults."""

import pytest

from reconciler.decide.decide import Steps, decide, decide_in_steps
from reconciler.decide.settled import Settled
from reconciler.decide.snapshot import Snapshot
from reconciler.loops import act
from tests.support.simulator.chaos import run_seed

SEEDS = [4, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(5, 24))]


@pytest.mark.parametrize("seed", SEEDS)
def test_slices_of_unsettled_groups_decide_what_a_full_plan_decides(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    pairs = []

    def compared(snapshot: Snapshot, settled: Settled) -> Steps:
        full = decide(snapshot)
        sliced = yield from decide_in_steps(snapshot, settled)
        pairs.append((sliced, full))
        return sliced

    monkeypatch.setattr(act, "GROUPS_AT_ONCE", 0)
    monkeypatch.setattr(act, "SLICE_S", 0.0)
    monkeypatch.setattr(act, "decide_in_steps", compared)
    assert run_seed(seed).violation is None
    assert any(full.writes for _, full in pairs)
    for sliced, full in pairs:
        assert sliced == full
