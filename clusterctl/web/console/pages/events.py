"""The event pages: the list of stored events, newest first, and one event with advice."""

from itertools import islice

from clusterctl.language import translated
from clusterctl.views.events import concerns, severity
from clusterctl.views.failover import changes_of_owner
from clusterctl.views.timeline import sentence_of
from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment, missing
from reconciler.decide.records import EventRecord
from reconciler.events import CATALOGUE

PAGE_SIZE = 100


def _passes(event: EventRecord, query: Query) -> bool:
    if (before := query.get("before")) and event.id >= before:
        return False
    if query.get("severe") and severity(event) == "info":
        return False
    kind, _, name = query.get("about", "").strip().rpartition("/")
    kinds = [kind.title()] if kind else ["Group", "Server", "Resource", "Monitor"]
    if name and not any(concerns(event, one, name) for one in kinds):
        return False
    if not (text := query.get("q", "").strip().lower()):
        return True
    words = (event.name, event.server, translated(sentence_of(event)), *event.fields.values())
    return any(text in str(word).lower() for word in words)


def _list(now: Moment, query: Query) -> Values:
    passing = (event for event in reversed(now.events) if _passes(event, query))
    return {"events": list(islice(passing, PAGE_SIZE)), "has_older": any(passing)}


def _one(now: Moment, query: Query) -> Values:
    event = next((one for one in now.events if one.id == query["id"]), None)
    if event is None:
        raise missing("event", query["id"])
    is_failover = any(changes_of_owner([event]))
    return {"event": event, "entry": CATALOGUE.get(event.name), "is_failover": is_failover}


ROUTES = [
    live_page("/events", "pages/events.html", _list),
    live_page("/event/{id}", "pages/event.html", _one),
]
