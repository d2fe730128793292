"""The page that shows one failover or move as a timeline drawn to scale."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice

from clusterctl.views.failover import Failover, ResourceStart, Span, changes_of_owner, failover_of
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment, missing

MAX_TICKS = 4
COMPARED = 6
MAX_RESOURCE_LANES = 6


@dataclass(frozen=True, slots=True)
class Drawing:
    failover: Failover
    spans: Sequence[Span]
    lanes: Sequence[str]
    ticks: Sequence[float]
    whole_s: float

    @property
    def starts(self) -> list[ResourceStart]:
        """Return the resource starts that took longest, in chronological order."""
        slowest = sorted(self.failover.starts, key=lambda one: one.begin_s - one.end_s)
        return sorted(slowest[:MAX_RESOURCE_LANES], key=lambda one: one.begin_s)

    def x(self, seconds: float) -> str:
        return f"{100 * seconds / self.whole_s:.2f}%"


def drawing_of(failover: Failover) -> Drawing:
    whole_s = max(failover.seconds, 0.01)
    power = 10.0 ** math.floor(math.log10(whole_s / MAX_TICKS))
    tick = next(power * size for size in (1, 2, 5, 10) if whole_s < power * size * (MAX_TICKS + 1))
    servers = (failover.source, failover.target, failover.grant.server)
    lanes = dict.fromkeys((*servers, *(step.server for step in failover.steps)))
    ticks = [tick * number for number in range(int(whole_s / tick) + 1)]
    return Drawing(failover, list(failover.spans()), list(lanes), ticks, whole_s)


def _values(now: Moment, query: Query) -> Values:
    grant = next((one for one in changes_of_owner(now.events) if one.id == query["id"]), None)
    if grant is None:
        raise missing("event", query["id"])
    failover = failover_of(grant, now.events)
    others = (one for one in changes_of_owner(now.events, failover.group) if one is not grant)
    return {
        "failover": failover,
        "drawing": drawing_of(failover),
        "others": [failover_of(one, now.events) for one in islice(others, COMPARED)],
    }


ROUTES = [live_page("/failover/{id}", "pages/failover.html", _values)]
