"""Finds past failovers and moves in the events, and divides each into phases. Pure.

The clocks of different servers are not corrected against each other.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise, takewhile

from clusterctl.views.timeline import BEFORE_S, MAX_STEPS, Step, chain_of_group
from reconciler.decide.records import EventRecord, Ownership


class Stage(StrEnum):
    DETECT = "detect"
    FENCE = "fence"
    STOP = "stop"
    DECIDE = "decide"
    START = "start"


_BEGINS = {
    "fence_requested": Stage.FENCE,
    "fence_confirmed": Stage.DECIDE,
    "fence_confirmed_by_person": Stage.DECIDE,
    "group_release_requested": Stage.STOP,
    "group_released": Stage.DECIDE,
    "group_granted": Stage.START,
}
_DETAILS = ("resource_started", "resource_stopped", "fence_executed", "fence_failed")
_SUSPICIONS = ("server_suspected", "server_silent", "server_challenged")


@dataclass(frozen=True, slots=True)
class Span:
    """One phase of a failover on one server.

    Times are in seconds since the failover's first step.
    """

    stage: Stage
    server: str
    begin_s: float
    end_s: float


@dataclass(frozen=True, slots=True)
class ResourceStart:
    """The start of one resource on the new owner, in seconds since the first step."""

    resource: str
    begin_s: float
    end_s: float


@dataclass(frozen=True, slots=True)
class Failover:
    """One failover or move of a group.

    `grant` is the event that assigned the group to its new owner.
    """

    grant: EventRecord
    group: str
    source: str
    target: str
    steps: tuple[Step, ...]
    starts: tuple[ResourceStart, ...] = ()

    @property
    def came_online(self) -> bool:
        return self.steps[-1].event == "group_online"

    @property
    def seconds(self) -> float:
        return self.steps[-1].at_wall - self.steps[0].at_wall

    def spans(self) -> Iterator[Span]:
        """Yield the stages in order, omitting those shorter than a millisecond."""
        places = {Stage.DECIDE: self.grant.server, Stage.START: self.target}
        was_asked = self.steps[0].event == "operation_started"
        marks = [(Stage.DECIDE if was_asked else Stage.DETECT, 0.0)]
        for step in self.steps:
            stage = _BEGINS.get(step.event)
            if stage is not None and marks[-1][0] not in (stage, Stage.START):
                marks.append((stage, step.at_wall - self.steps[0].at_wall))
        for (stage, begin), (_, end) in pairwise([*marks, (Stage.START, self.seconds)]):
            if end - begin >= 0.001:
                yield Span(stage, places.get(stage, self.source), begin, end)


def changes_of_owner(events: Sequence[EventRecord], group: str = "") -> Iterator[EventRecord]:
    """Yield the events that assigned a group to a different server, newest first.

    If `group` is given, yield only the events of that group.
    """
    for event in reversed(events):
        fields = event.fields
        is_wanted = event.name == "group_granted" and group in ("", fields.get("group"))
        if is_wanted and fields.get("previous_owner") not in (None, "", fields.get("server")):
            yield event


def failover_of(grant: EventRecord, events: Sequence[EventRecord]) -> Failover:
    """Return the failover, with its stages, for one result of `changes_of_owner`."""
    group, source, target = (str(grant.fields[k]) for k in ("group", "previous_owner", "server"))
    owned = Ownership(group=group, epoch=1, owner=target, previous_owner=source)
    own = whole = _between_other_grants(grant, events)
    # A suspicion that had ended before the decision did not cause it.
    heard = (e for e in own if e.name == "server_heard" and e.fields.get("server") == source)
    cleared = max((e.at_wall for e in heard if e.at_wall < grant.at_wall), default=0.0)
    own = [e for e in own if e.name not in _SUSPICIONS or e.at_wall > cleared]
    # A group that waited for a proof has been down since its owner fell silent.
    silent = (e for e in own if e.name in _SUSPICIONS and e.fields.get("server") == source)
    before_s = BEFORE_S + max([0.0, *(grant.at_wall - e.at_wall for e in silent)])
    steps = chain_of_group(group, owned, grant.at_wall, False, own, before_s)
    if len(steps) == MAX_STEPS:  # many resources or fence attempts have pushed out the beginning
        own = [e for e in own if e.name not in _DETAILS and not _is_retry(e)]
        steps = chain_of_group(group, owned, grant.at_wall, False, own, before_s)
    steps = steps or (Step.of(grant),)
    return Failover(grant, group, source, target, steps, tuple(_starts(grant, whole, steps)))


def _starts(
    grant: EventRecord, events: Sequence[EventRecord], steps: Sequence[Step]
) -> Iterator[ResourceStart]:
    first, last = steps[0].at_wall, steps[-1].at_wall
    wanted = ("resource_started", grant.fields["server"], grant.fields["group"])
    for event in events:
        name, took_ms = event.fields.get("resource"), event.fields.get("duration_ms")
        is_own = (event.name, event.server, event.fields.get("group")) == wanted
        if is_own and isinstance(took_ms, int | float) and grant.at_wall <= event.at_wall <= last:
            end_s = event.at_wall - first
            yield ResourceStart(str(name), max(0.0, end_s - took_ms / 1000), end_s)


def _is_retry(event: EventRecord) -> bool:
    return event.name == "fence_requested" and event.fields.get("attempt") != 1


def _between_other_grants(grant: EventRecord, events: Sequence[EventRecord]) -> list[EventRecord]:
    def goes_on(event: EventRecord) -> bool:
        return event.name != grant.name or event.fields.get("group") != grant.fields["group"]

    at = next(index for index, event in enumerate(events) if event.id == grant.id)
    return [
        *takewhile(goes_on, reversed(events[:at])),
        grant,
        *takewhile(goes_on, events[at + 1 :]),
    ]
