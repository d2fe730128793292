"""Decisions grow with the cluster and no faster, and a change costs only the groups it concerns."""

import cProfile
from collections.abc import Callable
from dataclasses import replace

import pytest

from reconciler.adapters.transaction_rules import MAX_OPERATIONS
from reconciler.decide.decide import decide, decide_in_steps, decide_locally
from reconciler.decide.memo import with_memo
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.settled import TRUST_S, Settled
from tests.support.decide.build import Scene
from tests.support.decide.large import large


def calls(scene: Scene) -> int:
    snapshot = scene.snapshot()
    with cProfile.Profile() as profile:
        decide(snapshot)
        decide_locally(snapshot)
    return sum(entry.callcount for entry in profile.getstats())


def test_four_times_the_cluster_is_four_times_the_work_at_most() -> None:
    small, big = (large(10 * n, 50 * n).silence("n2").fenced("n2") for n in (1, 4))
    assert calls(big) <= 4 * calls(small)


@pytest.mark.parametrize(
    ("change", "planned"),
    [
        (lambda scene: scene, 0),
        (lambda scene: scene.status("n2", 2, group="g00001"), 1),
        (lambda scene: scene.silence("n2"), 3),
        (lambda scene: scene.silence("n2").fenced("n2"), 3),
        (lambda scene: scene.no_session("n2"), 3),
        (lambda scene: scene.at(TRUST_S), 12),
    ],
)
def test_only_what_changed_is_planned(change: Callable[[Scene], Scene], planned: int) -> None:
    scene, settled = large(4, 12), Settled()
    before = scene.snapshot()
    decide(before, settled)
    after = replace(change(scene).snapshot(), specs=before.specs)
    assert len(list(decide_in_steps(after, settled))) == planned
    assert decide(after, settled) == decide(after)


def test_a_changed_snapshot_has_none_of_the_old_answers() -> None:
    snapshot = with_memo(Scene().snapshot())
    assert standing(snapshot, "n2") is Standing.ONLINE
    assert standing(with_memo(replace(snapshot, sessions={})), "n2") is Standing.STORE_ISOLATED


def test_grants_that_depend_on_many_records_still_fit_into_a_transaction() -> None:
    scene = large(100, 0)
    for number in range(100):
        scene.group(f"g{number}", servers=[f"n{number + 1}"], exclusion="require")
    writes = scene.decide().writes
    compared = {w.key for w in writes} | {key for w in writes for key, _ in w.depends}
    assert 100 < len(compared) <= MAX_OPERATIONS - 4  # the loop adds the coordinator's guards


def test_no_group_of_an_unhealthy_server_is_settled(monkeypatch: pytest.MonkeyPatch) -> None:
    snapshot, settled = large(4, 12).snapshot(), Settled()
    decide(snapshot, settled)
    ill = {"n2": "monitor heat"}
    monkeypatch.setattr("reconciler.decide.settled.illness_of", lambda _, name: ill.get(name))
    assert [len(list(decide_in_steps(snapshot, settled))) for _ in range(2)] == [3, 3]
