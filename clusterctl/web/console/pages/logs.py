"""The page that shows an object's latest log lines from all servers, like `clusterctl logs`."""

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from clusterctl.access.roles import Role
from clusterctl.access.visibility import group_of
from clusterctl.client.logs import asking
from clusterctl.text.style import unstyle
from clusterctl.views.logs import KINDS, query_about
from clusterctl.web.api.visit import visit_of
from clusterctl.web.console.frame.moment import Moment, missing
from clusterctl.web.console.frame.render import render
from reconciler.decide.records.logs import LogQuery

LINES = 300


async def _show(request: Request) -> Response:
    visit, kind, name = visit_of(request), request.path_params["kind"], request.path_params["name"]
    now = Moment.of(await visit.view(), visit.types)
    if kind.title() not in KINDS:
        raise missing(kind, name)
    ref = now.find(kind.title(), name)
    visit.require(Role.OPERATOR, group_of(now.specs, ref.short))
    visit.site.changes.take(f"logs for {visit.caller.name}")  # counted apart from operations
    servers = [name] if ref.kind == "Server" else list(now.specs.servers)
    query = query_about(LogQuery(lines=LINES), ref, now.state)
    async with asking(visit.connection, servers, query) as answers:
        logs = await answers.first()
    lines = [line._replace(text=unstyle(line.text)) for line in logs.lines[-LINES:]]
    return render(request, "pages/logs.html", ref=ref, lines=lines, notes=logs.notes)


ROUTES = [Route("/logs/{kind}/{name}", _show)]
