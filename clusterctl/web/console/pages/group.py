"""The page of one group: its placement, resources, monitors and last failover."""

from clusterctl.views.failover import changes_of_owner, failover_of
from clusterctl.views.why import explain_group
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment
from clusterctl.web.console.pages.failover import drawing_of
from clusterctl.web.console.pages.picture import picture_of


def _values(now: Moment, query: Query) -> Values:
    ref = now.find("Group", query["name"])
    group = now.state.group(ref.name)
    targets = [ref.short, *(f"resource/{one.name}" for one in group.resources)]
    monitors = now.monitors_of(*targets)
    grant = next(changes_of_owner(now.events, ref.name), None)
    return {
        "ref": ref,
        "group": group,
        "picture": picture_of(now, [group]),
        "told": explain_group(ref.name, now.state.records, now.events),
        "monitors": monitors,
        "problems": now.problems(*targets, *(f"monitor/{one.name}" for one in monitors)),
        "drawing": drawing_of(failover_of(grant, now.events)) if grant else None,
    }


ROUTES = [live_page("/group/{name}", "pages/group.html", _values)]
