"""A decision that an idle agent spares itself would have changed nothing, under any faults."""

import pytest

from reconciler.decide.actions import Decision
from reconciler.decide.decide import decide, decide_locally
from reconciler.decide.servers.expiry import must_hold
from reconciler.decide.snapshot import Snapshot
from reconciler.loops import act
from tests.support.simulator.chaos import run_seed

SEEDS = [2, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(3, 16))]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_spared_decision_equals_the_last_one(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    pairs: list[tuple[object, object]] = []
    last_local: list[Decision | None] = [None]

    def noted(snapshot: Snapshot) -> Decision:
        last_local[0] = decision = decide_locally(snapshot)
        return decision

    class Compared(act.Quiet):
        def note(self, snapshot: Snapshot, decision: Decision) -> None:
            self._decide = decide_locally if decision is last_local[0] else decide
            self._last = decision, must_hold(snapshot)
            super().note(snapshot, decision)

        def lasts(self) -> bool:
            if (lasts := super().lasts()) and (now := self._state.snapshot()):
                pairs.append((self._last, (self._decide(now), must_hold(now))))
            return lasts

    monkeypatch.setattr(act, "decide_locally", noted)
    monkeypatch.setattr(act, "Quiet", Compared)
    assert run_seed(seed).violation is None
    assert len(pairs) > 100
    for last, spared in pairs:
        assert last == spared
