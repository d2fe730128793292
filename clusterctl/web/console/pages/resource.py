"""The page of one resource: its state, monitors and events."""

from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment


def _values(now: Moment, query: Query) -> Values:
    ref = now.find("Resource", query["name"])
    group = now.state.group(now.specs.resources[ref.name].spec.group)
    resource = next(one for one in group.resources if one.name == ref.name)
    return {"ref": ref, "group": group, "resource": resource}


ROUTES = [live_page("/resource/{name}", "pages/resource.html", _values)]
