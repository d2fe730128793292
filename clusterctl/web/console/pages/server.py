"""The page of one server: its groups, the heartbeats it receives, and its fencing status."""

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from clusterctl.client.logs import asking
from clusterctl.views.cordon import cordon_words
from clusterctl.views.why import explain_server
from clusterctl.web.api.visit import visit_of
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment
from clusterctl.web.console.frame.render import render
from reconciler.decide.records.logs import LogQuery
from reconciler.decide.records.maintenance import CLUSTER


def _values(now: Moment, query: Query) -> Values:
    ref = now.find("Server", query["name"])
    server = now.state.server(ref.name)
    subjects = [ref.short, *(f"group/{name}" for name in server.groups)]
    procedure = now.state.records.procedures.get(CLUSTER)
    if procedure and procedure.is_open and ref.name in procedure.servers:
        subjects.append(CLUSTER)  # the progress of a reboot is reported for the cluster
    return {
        "ref": ref,
        "server": server,
        "addresses": now.specs.servers[ref.name].spec.addresses,
        "groups": [one for one in now.groups if one.owner == ref.name],
        "is_drained": bool(cordon_words(ref.name, now.state.records)),
        "told": explain_server(ref.name, now.state.records, now.events),
        "problems": now.problems(*subjects),
    }


async def _usage(request: Request) -> Response:
    """Serve one measurement of the server's resource usage, like `top --once`.

    This is a separate request, so that the server's page does not wait for it.
    """
    visit = visit_of(request)
    ref = Moment.of(await visit.view(), visit.types).find("Server", request.path_params["name"])
    visit.site.changes.take(f"usage for {visit.caller.name}")
    query = LogQuery(topic="usage")
    async with asking(visit.connection, [ref.name], query, lambda _reason: None) as answers:
        note, answer = (await answers.first()).notes.get(ref.name, ""), answers.latest.get(ref.name)
    return render(request, "pages/usage.html", ref=ref, usage=answer and answer.usage, note=note)


ROUTES = [
    live_page("/server/{name}", "pages/server.html", _values),
    Route("/server/{name}/usage", _usage),
]
