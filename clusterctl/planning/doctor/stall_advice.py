"""Evaluates the cluster's `stallTolerance`, and recommends a value.

Pure; `doctor` reports the results as checks.
"""

import math
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from reconciler.decide.records import EventRecord, ServerFacts
from specs.cluster import PROFILES, TimingSpec

SET = "clusterctl set cluster/{name} timing.{assignment}"
MAX_TOLERANCE_S = 120


@dataclass(frozen=True, slots=True)
class Finding:
    """One finding about the timing. It is a warning if it has a `command`."""

    id: str
    subject: str
    text: str
    command: str = ""


def longest_stalls(events: Iterable[EventRecord]) -> dict[str, float]:
    """Map each server to the seconds of its longest stall in the stored events."""
    found: dict[str, float] = {}
    for event in events:
        late_ms = event.fields.get("late_ms")
        if event.name == "pulse_paused" and isinstance(late_ms, int | float):
            found[event.server] = max(found.get(event.server, 0.0), late_ms / 1000)
    return found


def findings(
    name: str, spec: TimingSpec, facts: Mapping[str, ServerFacts], stalls: Mapping[str, float]
) -> Iterator[Finding]:
    """Evaluate the timing settings of the Cluster `name`."""
    timing = spec.resolved()
    tolerance = timing.stall_tolerance

    def command(assignment: str) -> str:
        return SET.format(name=name, assignment=assignment)

    text = (
        f"profile {timing.profile}: stallTolerance {tolerance:g}s, deadMan {timing.dead_man:g}s, "
        f"sessionTTL {timing.session_ttl:g}s"
    )
    usual = PROFILES[timing.profile].stall_tolerance
    if spec.stall_tolerance is None and tolerance < usual:
        text += "; the Cluster sets custom timings, so a server that hangs briefly is fenced"
        yield Finding("stall-tolerance", "cluster", text, command(f"stallTolerance={usual:g}s"))
    else:
        yield Finding("stall-tolerance", "cluster", text)
    is_chosen = spec.stall_tolerance is not None or timing.profile == "virtual"
    for server, one in sorted(facts.items()):
        if one.hypervisor and is_chosen:
            yield Finding("hypervisor", server, f"virtual machine ({one.hypervisor})")
        elif one.hypervisor:
            text = f"virtual machine ({one.hypervisor}): its host can pause it for up to 30 s"
            yield Finding("hypervisor", server, text, command("profile=virtual"))
    survived_s = max(tolerance, timing.silence + timing.challenge_timeout)
    for server, stall_s in sorted(stalls.items()):
        text = (
            f"the longest observed stall was {stall_s:.2f} s; a server that owns groups is fenced "
            f"after {survived_s:g} s"
        )
        wanted = min(MAX_TOLERANCE_S, math.ceil(2 * stall_s))
        is_close = 2 * stall_s > survived_s and wanted > tolerance
        yield Finding("stalls", server, text, command(f"stallTolerance={wanted}s") * is_close)
