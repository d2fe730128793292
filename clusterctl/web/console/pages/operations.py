"""The operation pages: the list of running and past operations, and the progress of one."""

from clusterctl.views.events import concerns
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment, missing
from clusterctl.web.console.frame.render import local_path
from clusterctl.web.console.pages.picture import picture_of
from reconciler.decide.records import EventRecord, Operation

MAX_ROWS = 200
MAX_GROUPS = 40


def _list(now: Moment, _query: Query) -> Values:
    return {"operations": now.operations[:MAX_ROWS]}


def _steps(now: Moment, operation: Operation) -> list[EventRecord]:
    """Return the events of the operation, and those of its target while the operation ran.

    Events are selected by their order in the store, because clocks may differ. So an earlier event
    that was stored late is included.
    """
    own = [event for event in now.events if concerns(event, "Operation", operation.id)]
    if not own:
        return []
    kind, _, name = operation.target.partition("/")
    first, last, order = own[0], own[-1], now.event_revisions

    def is_step(event: EventRecord) -> bool:
        if order[event.id] < order[first.id] or not concerns(event, kind.title(), name):
            return False
        was_late = first.at_wall <= event.at_wall <= last.at_wall
        return operation.is_open or order[event.id] <= order[last.id] or was_late

    ids = {event.id for event in own}
    steps = (e for e in now.events if e.id in ids or (e.name != "group_judged" and is_step(e)))
    return sorted(steps, key=lambda event: event is not first)  # it is written after its first step


def _one(now: Moment, query: Query) -> Values:
    operation = now.state.records.operations.get(query["id"])
    if operation is None:
        raise missing("operation", query["id"])
    kind, _, name = operation.target.partition("/")
    groups = [one for one in now.groups if kind != "group" or one.name == name]
    return {
        "operation": operation,
        "events": _steps(now, operation)[-MAX_ROWS:],
        "picture": picture_of(now, groups[:MAX_GROUPS]),
        # An operation on a mirror is done once a copy or verification has started.
        "mirror": now.mirrors.get(name) if operation.kind.startswith("mirror-") else None,
        "back": local_path(query.get("next", "")),
    }


ROUTES = [
    live_page("/operations", "pages/operations.html", _list),
    live_page("/operation/{id}", "pages/operation.html", _one),
]
