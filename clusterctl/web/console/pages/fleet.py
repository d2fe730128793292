"""The page that lists this cluster and those in the Listener's `fleet`, least healthy first."""

import asyncio
from functools import lru_cache

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from clusterctl.access.roles import Role
from clusterctl.language import current_language
from clusterctl.views.group import iso
from clusterctl.web.api.live import View
from clusterctl.web.api.site import Site
from clusterctl.web.api.visit import visit_of
from clusterctl.web.console.frame.allowance import allowance_of
from clusterctl.web.console.frame.live import Query, Values, query_of, stream, wants_stream
from clusterctl.web.console.frame.render import render
from clusterctl.web.console.frame.templates import block
from clusterctl.web.console.other_clusters import OtherCluster, Report, Status
from specs.fleet import FleetCluster

FIRST_ANSWERS_S = 0.25
WORST_FIRST = ("lost", "blocked", "critical", "degraded", "unknown", "ok")
TEMPLATE = "pages/fleet.html"


@lru_cache(maxsize=8)
def _clusters(fleet: tuple[FleetCluster, ...], site: Site) -> list[OtherCluster]:
    return [OtherCluster(spec, site.connection.clock) for spec in fleet]


def _values(name: str, view: View, others: list[OtherCluster], query: Query) -> Values:
    def own() -> Report:
        stale = view.stale_since and {"since": iso(view.stale_since)}
        status = {**view.health.to_json(name), "stale": stale}
        return Report(name, "", Status.model_validate(status))

    reports = [view.memo(Report, own), *(other.report() for other in others)]
    reports.sort(key=lambda report: (WORST_FIRST.index(report.state), report.name))
    named = (one for one in reports if query.get("q", "").strip().lower() in one.name.lower())
    shown = [one for one in named if one.state != "ok" or not query.get("troubled")]
    return {"reports": reports, "shown": shown, "query": query}


async def _show(request: Request) -> Response:
    visit, query = visit_of(request), query_of(request)
    visit.require(Role.VIEWER)
    name, clock = visit.connection.settings.cluster, visit.connection.clock
    # All clusters may then have the same list.
    others = _clusters(tuple(one for one in visit.listener.fleet if one.name != name), visit.site)

    def content(view: View) -> str:
        key = (TEMPLATE, visit.listener_name, current_language(), str(query), int(clock.now()))
        return view.memo(key, lambda: block(TEMPLATE, "live", _values(name, view, others, query)))

    if wants_stream(request):
        return stream(request, content)
    if awaited := [one.asking for one in others if one.report().state == "unknown" and one.asking]:
        await asyncio.wait(awaited, timeout=FIRST_ANSWERS_S)
    await allowance_of(visit).wait()
    view = await visit.view()
    with allowance_of(visit).charged():
        return render(request, TEMPLATE, is_live=True, **_values(name, view, others, query))


ROUTES = [Route("/fleet", _show)]
