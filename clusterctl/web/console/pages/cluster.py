"""The start page: overall health, current problems, and a diagram of the cluster."""

from itertools import islice

from clusterctl.views.failover import changes_of_owner
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment
from clusterctl.web.console.pages.picture import picture_of

MAX_ROWS = 40
LATEST = 4


def _values(now: Moment, _query: Query) -> Values:
    return {
        "picture": picture_of(now, now.groups[:MAX_ROWS]),
        "is_whole": True,
        "grants": list(islice(changes_of_owner(now.events), LATEST)),
        "operations": now.operations[:LATEST],
    }


ROUTES = [live_page("/", "pages/cluster.html", _values)]
