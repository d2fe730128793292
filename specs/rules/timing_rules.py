"""Checks that timings fit together, and shows the arithmetic. Used by the checks and `apply`."""

from collections.abc import Iterator
from dataclasses import dataclass

from specs.cluster import CLOCK_DRIFT, RESET_S, Timing, TimingSpec
from specs.errors import SpecProblem
from specs.loading.fields import key_of
from specs.loading.yaml_text import Path
from specs.spec_set import LoadedObject

__all__ = [
    "CLOCK_DRIFT",
    "RESET_S",
    "STORE_CALL_S",
    "check_timing",
    "check_watchdog",
    "self_end",
    "timing_sums",
]

STORE_CALL_S = 0.7
"""The deadline of every call to the store."""
_SHORTEST_SILENCE_S = 0.06
_ROUNDING = 1e-9


def timing_sums(timing: Timing, watchdog: float = 0.0) -> tuple[str, ...]:
    """Return the timing inequalities that are checked, with their values, as lines of text.

    `watchdog` is the longest watchdog timeout of any Server, or 0 if no Server has a watchdog.
    """
    armed = timing.watchdog_timeout(watchdog) if watchdog else 0.0
    return (
        _renewal_sum(timing),
        _dead_man_sum(timing, armed),
        _detection_sum(timing),
        _stall_sum(timing),
    )


def self_end(timing: Timing, watchdog: float) -> float:
    """Return the maximum seconds that a server needs to fence itself after its last renewal.

    The time counts from sending the session renewal, and allows for clock drift. It covers the
    dead-man timeout, the watchdog timeout and the reset.
    """
    return (timing.dead_man + watchdog) * (1 + CLOCK_DRIFT) + RESET_S


def check_watchdog(item: LoadedObject, timeout: float, timing: Timing) -> Iterator[SpecProblem]:
    """Check the timeout of a Server's watchdog. `item` is the Server."""
    usable, timeout = timing.session_ttl * (1 - CLOCK_DRIFT), timing.watchdog_timeout(timeout)
    if self_end(timing, timeout) > usable + _ROUNDING:
        longest = int((usable - RESET_S) / (1 + CLOCK_DRIFT) - timing.dead_man + _ROUNDING)
        other = "lower deadMan or raise sessionTTL in the Cluster"
        if timing.stall_tolerance:  # either of them alone would switch the tolerance off
            other += f", and also set stallTolerance: {_s(timing.stall_tolerance)}"
        fits = longest >= timing.watchdog_timeout(1)
        advice = f"timeout can be {_s(longest)} at most, or {other}" if fits else other
        yield item.problem(
            ("spec", "watchdog", "timeout"),
            f"this timing rule is violated: {_dead_man_sum(timing, timeout)}; the watchdog could "
            f"reset the server after its session has ended: {advice}",
            "E0401",
        )


def check_timing(item: LoadedObject, spec: TimingSpec) -> Iterator[SpecProblem]:
    """Check the timing of the Cluster. `item` is the Cluster, and `spec` its `spec.timing`."""
    timing = spec.resolved()
    for rule in (*_session_rules(timing), *_detection_rules(timing)):
        if rule.broken:
            # Blame a field that the user wrote before one that the profile set.
            written = [key for key in rule.keys if getattr(spec, _FIELDS[key]) is not None]
            path: Path = ("spec", "timing", written[0] if written else rule.keys[0])
            yield item.problem(path, rule.sentence, rule.code)


_FIELDS = {key_of(name, info): name for name, info in TimingSpec.model_fields.items()}


@dataclass(frozen=True, slots=True)
class _Rule:
    keys: tuple[str, ...]
    broken: bool
    sentence: str
    code: str = "E0401"


def _session_rules(t: Timing) -> Iterator[_Rule]:
    yield _Rule(
        ("sessionTTL", "sessionRenewal"),
        t.session_ttl < _renewal_need(t) - _ROUNDING,
        f"this timing rule is violated: {_renewal_sum(t)}; a busy store would make the sessions "
        "of healthy servers expire",
    )
    usable = t.session_ttl * (1 - CLOCK_DRIFT)
    latest = (usable - RESET_S) / (1 + CLOCK_DRIFT)
    advice = f"deadMan can be {_s(int(latest * 10) / 10)} at most"
    yield _Rule(
        ("deadMan", "sessionTTL"),
        self_end(t, 0.0) > usable + _ROUNDING,
        f"this timing rule is violated: {_dead_man_sum(t, 0.0)}; a server could still act after "
        f"its session has ended: {advice if latest >= _renewals_need(t) else 'raise sessionTTL'}",
    )
    yield _Rule(
        ("deadMan", "sessionRenewal", "stallTolerance"),
        t.dead_man < _renewals_need(t) - _ROUNDING,
        f"this timing rule is violated: {_stall_sum(t)}; one lost renewal would stop a healthy "
        "server",
    )


def _detection_rules(t: Timing) -> Iterator[_Rule]:
    yield _Rule(
        ("heartbeatMisses", "heartbeatInterval", "challengeTimeout", "sessionTTL"),
        t.silence + t.challenge_timeout >= t.session_ttl,
        f"this timing rule is violated: {_detection_sum(t)}; the session would end before the "
        "failure is detected",
    )
    yield _Rule(
        ("heartbeatInterval", "heartbeatMisses"),
        t.silence < _SHORTEST_SILENCE_S - _ROUNDING,
        f"heartbeatMisses {t.heartbeat_misses} x heartbeatInterval {_s(t.heartbeat_interval)} = "
        f"{_s(t.silence)} is below {_s(_SHORTEST_SILENCE_S)}: short pauses of a busy machine "
        "will look like failures",
        "W0401",
    )
    round_trip = 2 * t.etcd_heartbeat_ms / 1000
    yield _Rule(
        ("challengeTimeout",),
        t.challenge_timeout < round_trip - _ROUNDING,
        f"challengeTimeout {_s(t.challenge_timeout)} is shorter than two etcd heartbeat "
        f"intervals, {_s(round_trip)} in profile {t.profile}: healthy servers will be fenced",
        "W0401",
    )


def _s(seconds: float) -> str:
    return f"{round(seconds * 1000, 3):g}ms" if 0 < seconds < 1 else f"{round(seconds, 3):g}s"


def _renewals_need(t: Timing) -> float:
    return t.stall_tolerance + 2 * t.session_renewal + STORE_CALL_S


def _renewal_need(t: Timing) -> float:
    return 3 * t.session_renewal + STORE_CALL_S


def _renewal_sum(t: Timing) -> str:
    return (
        f"3 x sessionRenewal {_s(t.session_renewal)} + store call {_s(STORE_CALL_S)} = "
        f"{_s(_renewal_need(t))} <= sessionTTL {_s(t.session_ttl)}"
    )


def _stall_sum(t: Timing) -> str:
    return (
        f"stallTolerance {_s(t.stall_tolerance)} + 2 x sessionRenewal {_s(t.session_renewal)} + "
        f"store call {_s(STORE_CALL_S)} = {_s(_renewals_need(t))} <= deadMan {_s(t.dead_man)}"
    )


def _dead_man_sum(t: Timing, watchdog: float) -> str:
    return (
        f"(deadMan {_s(t.dead_man)} + watchdog {_s(watchdog)}) x {1 + CLOCK_DRIFT:g} + reset "
        f"{_s(RESET_S)} = {_s(self_end(t, watchdog))} <= sessionTTL {_s(t.session_ttl)} x "
        f"{1 - CLOCK_DRIFT:g} = {_s(t.session_ttl * (1 - CLOCK_DRIFT))}"
    )


def _detection_sum(t: Timing) -> str:
    return (
        f"heartbeatMisses {t.heartbeat_misses} x heartbeatInterval {_s(t.heartbeat_interval)} + "
        f"challengeTimeout {_s(t.challenge_timeout)} = {_s(t.silence + t.challenge_timeout)} < "
        f"sessionTTL {_s(t.session_ttl)}"
    )
