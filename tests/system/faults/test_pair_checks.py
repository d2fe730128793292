"""The campaign on two servers: its faults, and a history that each of its checks must reject."""

import itertools

import pytest

from tests.support.faults import checks
from tests.support.faults.history import Line
from tests.system.faults.checks_setup import life, said
from tests.system.faults.kinds.kind import all_kinds
from tests.system.faults.schedule import rounds


def a_round(*kinds: str, servers: int = 2) -> list[Line]:
    faults = [said(1, "fault", round=1, index=n, kind=kind) for n, kind in enumerate(kinds)]
    return [said(0, "round_begun", round=1, servers=servers), *faults]


def power(server: str, *states: str, at: float = 2.0) -> list[Line]:
    return [said(at + n, "power", server=server, power=state) for n, state in enumerate(states)]


def test_a_pair_gets_its_own_faults_and_none_that_needs_three_servers() -> None:
    kinds = all_kinds()
    plan = itertools.islice(rounds(1, list(kinds.values()), 2), 200)
    made = {fault.kind for each in plan for fault in each.faults}
    assert set(kinds) - made == {"partition-ring", "links-swizzled"}
    assert made >= set(checks.SEPARATING)


def test_only_a_pair_is_judged_as_one() -> None:
    failed = said(95, "not_survived", round=1, kind="crash", what="silent for 90 s: web")
    (text,) = checks.violations([*a_round("crash"), failed])
    assert text.endswith("round 1: crash: silent for 90 s: web")
    assert checks.checks_of(a_round("crash", servers=3)) == checks.CHECKS


@pytest.mark.parametrize(("at", "count"), [(2.0, 0), (7.0, 1), (11.0, 0)])
def test_a_stale_server_neither_starts_a_group_nor_fences(at: float, count: int) -> None:
    of = {"round": 1, "kind": "stale-boots-alone"}
    wait = [said(5, "wait_begun", **of), said(10, "wait_ended", **of)]
    assert len(checks.acts_without_knowing([*wait, *life("n1", 2, at, 20)])) == count
    assert len(checks.acts_without_knowing([*wait, *power("n2", "off", at=at)])) == count


@pytest.mark.parametrize(
    ("kinds", "both_off", "count"),
    [
        (["crash"], False, 1),
        (["store-cut"], True, 1),
        (["partition-halves"], False, 1),
        (["partition-halves"], True, 0),
        (["crash", "bmc-dead"], False, 0),
    ],
)
def test_when_a_pair_may_need_an_operator(kinds: list[str], both_off: bool, count: int) -> None:
    helped = said(9, "pair_started", servers=["n1"], both_off=both_off)
    assert len(checks.needless_help([*a_round(*kinds), helped])) == count


def test_a_third_reset_for_one_fault_is_a_fence_loop() -> None:
    cycle = ("stopped", "stopped", "off", "on")
    twice = [*a_round("crash"), *power("n1", *cycle * 2), *power("n2", *cycle)]
    assert checks.fence_loops(twice) == []
    again = power("n1", *cycle, at=30)
    assert checks.fence_loops([*twice, *again]) == ["round 1: n1 went down 3 times"]
