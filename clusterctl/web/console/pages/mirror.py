"""The page of one mirrored disk: which side is up to date, and the progress of a copy."""

from clusterctl.client.objects import Ref
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment, missing


def _values(now: Moment, query: Query) -> Values:
    name = query["name"]
    if name not in now.mirrors:
        raise missing("mirror", name, now.mirrors)
    return {"ref": Ref("Resource", name), "mirror": now.mirrors[name]}


ROUTES = [live_page("/mirror/{name}", "pages/mirror.html", _values)]
