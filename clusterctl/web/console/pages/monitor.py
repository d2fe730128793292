"""The page of one monitor: the probe results of each server, and the progress of its recovery."""

from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment


def _values(now: Moment, query: Query) -> Values:
    ref = now.find("Monitor", query["name"])
    spec = now.specs.monitors[ref.name].spec
    return {"ref": ref, "spec": spec, "monitor": now.state.monitor(ref.name)}


ROUTES = [live_page("/monitor/{name}", "pages/monitor.html", _values)]
