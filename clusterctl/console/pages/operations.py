"""Running and past operations; and one operation, which is watched here until it ends."""

from clusterctl.console.frame.live import Query, Values, live_page
from clusterctl.console.frame.moment import Moment, missing
from clusterctl.console.frame.render import local_path
from clusterctl.console.pages.picture import picture_of
from clusterctl.render.events import concerns

MOST_ROWS = 200
MOST_GROUPS = 40


def _list(now: Moment, _query: Query) -> Values:
    return {"operations": now.operations[:MOST_ROWS]}


def _one(now: Moment, query: Query) -> Values:
    operation = now.state.records.operations.get(query["id"])
    if operation is None:
        raise missing("operation", query["id"])
    kind, _, name = operation.target.partition("/")
    end = operation.finished_wall or float("inf")
    events = [
        event
        for event in now.events
        if concerns(event, "Operation", operation.id)
        or (operation.created_wall <= event.at_wall <= end and concerns(event, kind.title(), name))
    ]
    groups = [one for one in now.groups if kind != "group" or one.name == name]
    return {
        "operation": operation,
        "events": events[-MOST_ROWS:],
        "picture": picture_of(now, groups[:MOST_GROUPS]),
        "back": local_path(query.get("next", "")),
    }


ROUTES = [
    live_page("/operations", "pages/operations.html", _list),
    live_page("/operation/{id}", "pages/operation.html", _one),
]
