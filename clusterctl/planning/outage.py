"""Estimates outages from earlier stop and start times, and measures actual outages.

An outage lasts from the beginning of the first stop to the end of the last start, as the agents
report them. It is not measured from a client's side.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from statistics import median

from clusterctl.client.connection import Connection
from clusterctl.forecast.preview import Impact
from clusterctl.planning.plan import Plan
from clusterctl.views.events import read_events
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import EventRecord
from reconciler.loops.start_order import levels
from reconciler.ports.driver import ResourceError
from reconciler.ports.store import StoreError

STOPPED, STARTED = "resource_stopped", "resource_started"

_Durations = Mapping[tuple[str, str], Sequence[float]]
"""Milliseconds by name of the event and name of the resource."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """An expected outage, with the number of measured starts and stops that it is based on."""

    about_ms: float
    slowest_ms: float
    starts: int
    stops: int


async def read_estimates(connection: Connection, plan: Plan) -> dict[Impact, Estimate]:
    """Return the estimated outage for each restart or move in the plan that has measurements."""
    outages = [effect for effect in plan.effects if effect.stops_on and effect.starts_on]
    events: list[EventRecord] = []
    if outages:
        with suppress(StoreError):  # a long list of events must not stand in the way of a change
            events = await read_events(connection)
    durations = _durations(events, plan.records)
    return {one: found for one in outages if (found := _estimate(one, plan, durations))}


def _durations(events: Iterable[EventRecord], records: StoredRecords) -> _Durations:
    found: dict[tuple[str, str], list[float]] = defaultdict(list)
    for event in events:
        if event.name in (STOPPED, STARTED):
            found[event.name, str(event.fields.get("resource"))].append(_took_ms(event))
    # Events expire. An owner still knows its last start and stop.
    for report in records.group_status.values():
        for resource in report.resources:
            for name, took in ((STOPPED, resource.stop_ms), (STARTED, resource.start_ms)):
                if took is not None and not found[name, resource.name]:
                    found[name, resource.name].append(took)
    return found


def _estimate(effect: Impact, plan: Plan, durations: _Durations) -> Estimate | None:
    resources = {one.metadata.name: one for one in plan.proposal.old.resources_of(effect.group)}
    names = {name for name in effect.resources or resources if durations[STARTED, name]}
    if not names:
        return None
    try:
        steps = [names.intersection(level) for level in levels(resources)]
    except ResourceError:
        return None

    def total(typical: Callable[[Sequence[float]], float]) -> float:
        # The resources of one step start and stop in parallel.
        return sum(
            max((typical(durations[event, name] or [0.0]) for name in step), default=0.0)
            for step in steps
            for event in (STOPPED, STARTED)
        )

    starts, stops = (min(len(durations[e, name]) for name in names) for e in (STARTED, STOPPED))
    return Estimate(total(median), total(max), starts, stops)


def measured_ms(
    events: Sequence[EventRecord], names: Collection[str], records: StoredRecords
) -> float | None:
    """Return how many milliseconds these resources were down, according to the events.

    Return None if a stopped resource has not started again, or if nothing was recorded.
    """
    own = [event for event in events if event.fields.get("resource") in names]
    stops, starts = ([e for e in own if e.name == name] for name in (STOPPED, STARTED))
    down, up = ({event.fields["resource"] for event in some} for some in (stops, starts))
    if not down:
        return 0.0 if any(event.name == "resource_reloaded" for event in own) else None
    if not down <= up:
        return None
    facts = records.server_facts.get(stops[0].server)
    ahead = facts.clock_offsets if facts is not None else {}

    def ended_ms(event: EventRecord) -> float:
        return (event.at_wall - ahead.get(event.server, 0.0)) * 1000

    began = min(ended_ms(event) - _took_ms(event) for event in stops)
    took = max(map(ended_ms, starts)) - began
    return round(took, 1) if took >= 0 else None


def _took_ms(event: EventRecord) -> float:
    took = event.fields.get("duration_ms")
    return float(took) if isinstance(took, int | float) else 0.0
