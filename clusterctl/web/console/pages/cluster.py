"""The first page: the verdict, what needs attention, and the picture."""

from itertools import islice

from clusterctl.views.failover import changes_of_owner
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment
from clusterctl.web.console.pages.picture import picture_of

MOST_ROWS = 40
LATEST = 4


def _values(now: Moment, _query: Query) -> Values:
    return {
        "picture": picture_of(now, now.groups[:MOST_ROWS]),
        "is_whole": True,
        "grants": list(islice(changes_of_owner(now.events), LATEST)),
        "operations": now.operations[:LATEST],
    }


ROUTES = [live_page("/", "pages/cluster.html", _values)]
