"""Timings: the profiles hold, and what does not hold is refused with the sum worked out."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from specs.cluster import PROFILES, TimingSpec
from specs.errors import SpecErrors
from specs.rules.check import errors_of
from specs.rules.timing_rules import timing_sums
from tests.specs.sets import SOUND, checked, only, replaced


@pytest.mark.parametrize("profile", sorted(PROFILES))
def test_every_profile_holds(profile: str) -> None:
    assert checked(*replaced("{profile: default}", f"{{'profile': {profile}}}")) == []


def test_a_profile_sets_all_and_a_field_overrides_it() -> None:
    timing = TimingSpec(profile="fast-lan", challenge_timeout=0.2).resolved()
    assert (timing.heartbeat_interval, timing.heartbeat_misses) == (0.02, 4)
    assert timing.challenge_timeout == 0.2
    assert (timing.session_ttl, timing.session_renewal, timing.dead_man) == (10, 1, 6)
    assert (timing.etcd_heartbeat_ms, timing.etcd_election_ms) == (20, 200)
    assert TimingSpec().resolved() == PROFILES["default"]


def test_the_sums_are_printed() -> None:
    renewal, dead_man, detection, stall = timing_sums(TimingSpec(stall_tolerance=0).resolved())
    assert stall == (
        "stallTolerance 0s + 2 x sessionRenewal 1s + store call 700ms = 2.7s <= deadMan 6s"
    )
    assert renewal == "3 x sessionRenewal 1s + store call 700ms = 3.7s <= sessionTTL 10s"
    assert dead_man == (
        "(deadMan 6s + watchdog 0s) x 1.1 + reset 1s = 7.6s <= sessionTTL 10s x 0.9 = 9s"
    )
    assert detection == (
        "heartbeatMisses 4 x heartbeatInterval 50ms + challengeTimeout 150ms = 350ms "
        "< sessionTTL 10s"
    )


@pytest.mark.parametrize(
    ("fields", "path", "sum_"),
    [
        ("deadMan: 9s", "deadMan", "(deadMan 9s + watchdog 0s) x 1.1 + reset 1s = 10.9s"),
        ("deadMan: 9s", "deadMan", "deadMan can be 7.2s at most"),
        ("sessionTTL: 6s", "sessionTTL", "= 7.6s <= sessionTTL 6s x 0.9 = 5.4s"),
        ("deadMan: 2s", "deadMan", "2 x sessionRenewal 1s + store call 700ms = 2.7s <= deadMan 2s"),
        ("sessionRenewal: 3500ms", "sessionRenewal", "= 11.2s <= sessionTTL 10s"),
        ("heartbeatInterval: 3s", "heartbeatInterval", "= 12.15s < sessionTTL 10s"),
    ],
)
def test_timings_that_contradict_each_other_are_refused(fields: str, path: str, sum_: str) -> None:
    problems = errors_of(checked(*replaced("profile: default", fields)))
    assert {problem.code for problem in problems} == {"E0401"}
    told = [problem for problem in problems if problem.path == f"spec.timing.{path}"]
    assert any(sum_ in problem.message for problem in told), problems
    assert all(problem.line == 9 for problem in problems)


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ("heartbeatInterval: 10ms", "= 40ms is below 60ms"),
        ("challengeTimeout: 60ms", "shorter than two etcd heartbeat intervals, 100ms"),
    ],
)
def test_unwise_timings_are_warnings(fields: str, message: str) -> None:
    problem = only(checked(*replaced("profile: default", fields)))
    assert problem.code == "W0401"
    assert message in problem.message


def with_watchdog(timeout: str, timing: str = "stallTolerance: 0s") -> tuple[str, ...]:
    """The sound set with a watchdog for n1."""
    addresses = "  addresses: {private: 10.77.1.11"
    texts = replaced(addresses, f"  watchdog: {{timeout: {timeout}}}\n{addresses}")
    return tuple(text.replace("profile: default", timing) for text in texts)


@pytest.mark.parametrize(
    ("fields", "tolerance", "dead_man", "ttl", "stop_after", "watchdog"),
    [
        ({}, 4, 10, 24, 7, 5),
        ({"profile": "virtual"}, 30, 36, 83, 33, 31),
        ({"profile": "virtual", "heartbeat_interval": 0.2}, 30, 36, 83, 33, 31),
        ({"profile": "fast-lan"}, 0, 6, 10, 3, 1),
        ({"stall_tolerance": 0}, 0, 6, 10, 3, 1),
        ({"heartbeat_misses": 8}, 0, 6, 10, 3, 1),
        ({"dead_man": 4}, 0, 4, 10, 2, 1),
        ({"session_ttl": 30}, 0, 6, 30, 3, 1),
        ({"session_ttl": 30, "stall_tolerance": 4}, 4, 10, 30, 7, 5),
        ({"dead_man": 20, "stall_tolerance": 1.5}, 1.5, 20, 36, 10.75, 3),
    ],
)
def test_deadlines_follow_from_the_tolerance(
    fields: dict[str, object],
    tolerance: float,
    dead_man: float,
    ttl: float,
    stop_after: float,
    watchdog: float,
) -> None:
    found = TimingSpec.model_validate(fields).resolved()
    assert (found.stall_tolerance, found.dead_man, found.session_ttl) == (tolerance, dead_man, ttl)
    assert (found.stop_after, found.watchdog_timeout(1)) == (stop_after, watchdog)


@given(st.integers(min_value=0, max_value=120_000))
def test_every_tolerance_holds_with_a_watchdog(milliseconds: int) -> None:
    assert checked(*with_watchdog("1s", f"stallTolerance: {milliseconds}ms")) == []


def test_a_dead_man_within_the_tolerance_is_refused() -> None:
    problem = only(checked(*replaced("profile: default", "stallTolerance: 4s, deadMan: 6s")))
    assert "stallTolerance 4s + 2 x sessionRenewal 1s + store call 700ms = 6.7s" in problem.message


def test_the_advice_for_a_long_watchdog_keeps_the_tolerance() -> None:
    problem = only(checked(*with_watchdog("9s", "profile: default")))
    assert "timeout can be 8s at most" in problem.message
    assert "and also set stallTolerance: 4s" in problem.message


def test_a_watchdog_that_fits_is_taken() -> None:
    assert checked(*with_watchdog("1s")) == []


@pytest.mark.parametrize(
    ("timeout", "message"),
    [
        ("2s", "(deadMan 6s + watchdog 2s) x 1.1 + reset 1s = 9.8s <= sessionTTL 10s x 0.9 = 9s"),
        ("2s", "timeout can be 1s at most, or lower deadMan"),
    ],
)
def test_a_watchdog_that_does_not_fit_is_refused(timeout: str, message: str) -> None:
    problem = only(errors_of(checked(*with_watchdog(timeout))))
    assert problem.path == "spec.watchdog.timeout"
    assert message in problem.message


def test_a_watchdog_counts_whole_seconds() -> None:
    with pytest.raises(SpecErrors, match="whole seconds"):
        checked(*with_watchdog("1500ms"))


@given(st.floats(min_value=0.5, max_value=100), st.floats(min_value=1, max_value=100))
def test_an_accepted_dead_man_ends_before_the_session(dead_man: float, ttl: float) -> None:
    text = f"deadMan: {dead_man:.3f}s, sessionTTL: {ttl:.3f}s, sessionRenewal: 100ms"
    refused = errors_of(checked(*replaced("profile: default", text)[:1], *SOUND[1:4]))
    slowest = round(dead_man, 3) * 1.1 + 1
    soonest = round(ttl, 3) * 0.9
    if not any(problem.code == "E0401" for problem in refused):
        assert slowest <= soonest + 1e-6
