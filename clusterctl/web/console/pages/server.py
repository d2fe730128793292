"""One server: its groups, whom it hears, and whether it can be fenced."""

from clusterctl.views.cordon import cordon_words
from clusterctl.views.why import explain_server
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment


def _values(now: Moment, query: Query) -> Values:
    ref = now.find("Server", query["name"])
    server = now.state.server(ref.name)
    return {
        "ref": ref,
        "server": server,
        "addresses": now.specs.servers[ref.name].spec.addresses,
        "groups": [one for one in now.groups if one.owner == ref.name],
        "is_drained": bool(cordon_words(ref.name, now.state.records)),
        "told": explain_server(ref.name, now.state.records, now.events),
        "problems": now.problems(ref.short, *(f"group/{name}" for name in server.groups)),
    }


ROUTES = [live_page("/server/{name}", "pages/server.html", _values)]
