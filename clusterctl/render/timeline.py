"""Finds the steps of a failover in the cluster's events, and prints them as a timeline.

Used by `demo` and the benchmarks.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from clusterctl.text.table import table
from reconciler.decide.records import EventRecord

# The steps in order, each with the events that mark it. The first event counts.
STEPS: Mapping[str, tuple[str, ...]] = {
    "detected": ("server_suspected",),
    "challenged": ("server_challenged",),
    "condemned": ("fence_requested",),
    "fenced": ("fence_executed", "fence_confirmed"),
    "owned": ("group_granted",),
    "activated": ("group_online",),
    "answered": ("client_answered",),
}


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a failover, reported by `server` `at_ms` after the timeline's start."""

    name: str
    at_ms: float
    server: str
    event: str


def failover_steps(
    events: Iterable[EventRecord], *, group: str, victim: str, start_wall: float
) -> tuple[Step, ...]:
    """Return the steps of the failover of `group` away from `victim`, beginning at `start_wall`.

    A step without an event is left out. Differences between the servers' clocks are not corrected.
    """
    marks = {event: step for step, names in STEPS.items() for event in names}
    found: dict[str, Step] = {}
    for event in sorted(events, key=lambda record: record.at_wall):
        step = marks.get(event.name)
        if step is None or step in found or event.at_wall < start_wall:
            continue
        if _concerns(event, group, victim):
            found[step] = Step(step, (event.at_wall - start_wall) * 1000, event.server, event.name)
    # Sort by time, because a client may get an answer before the owner reports the group online.
    inside = [found[name] for name in STEPS if name in found]
    return tuple(sorted(inside, key=lambda step: step.at_ms))


def _concerns(event: EventRecord, group: str, victim: str) -> bool:
    fields = event.fields
    about_group = fields.get("group", group) == group
    about_server = "group" in fields or fields.get("victim", fields.get("server")) == victim
    return about_group and about_server


def timeline_lines(
    steps: Sequence[Step], *, width: int = 40, ascii_only: bool = False
) -> list[str]:
    """Return a line for each step: name, time, time since the previous step, and a bar to scale."""
    if not steps:
        return ["no step of a failover was recorded"]
    end = max(step.at_ms for step in steps) or 1.0
    rows = []
    before = 0.0
    for step in steps:
        lead = round(before / end * width)
        length = max(1, round(step.at_ms / end * width) - lead)
        bar = " " * lead + ("#" if ascii_only else "█") * length
        rows.append(
            (step.name, f"{step.at_ms:.0f}", f"+{step.at_ms - before:.0f}", step.server, bar)
        )
        before = step.at_ms
    return table(("STEP", "MS", "AFTER", "BY", ""), rows)


def outage_lines(outages: Sequence[tuple[str, float]]) -> list[str]:
    """Return a table of outages, given as (event, seconds without an answer)."""
    return table(("EVENT", "OUTAGE"), [(name, f"{seconds:.2f} s") for name, seconds in outages])
