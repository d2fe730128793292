"""Streams changes as Server-Sent Events. Their ids are revisions of the store."""

import json
from bisect import bisect_right
from collections.abc import AsyncIterator
from contextlib import aclosing

from pydantic import Field
from starlette.responses import StreamingResponse

from clusterctl.access.roles import Caller
from clusterctl.client.objects import KINDS, Ref, parse_kind
from clusterctl.web.api.endpoint import Endpoint
from clusterctl.web.api.endpoints.reading import event_of, object_json, seen
from clusterctl.web.api.live import View
from clusterctl.web.api.visit import Visit
from specs.document import Model


class WatchQuery(Model):
    since: int = Field(default=0, ge=0, description="Send the events after this store revision.")
    kinds: str = Field(default="", max_length=200, examples=["groups,servers"])


async def watch(visit: Visit, query: WatchQuery) -> StreamingResponse:
    """Stream changes of objects, and new events.

    The first message, `snapshot`, has all objects. It is followed by `changed`, `deleted` and
    `event` messages. A `synced` message marks the end of a batch. To resume the stream on any
    server, send the id of that message as `since` or Last-Event-ID.
    """
    last = visit.http.headers.get("last-event-id") or query.since
    since = WatchQuery.model_validate({"since": last}).since
    kinds = {parse_kind(word) for word in query.kinds.split(",") if word} or set(KINDS)
    view = await visit.view()
    if view.revision < since:
        # Either this server lags, or the store was restored and counts anew.
        now = (await visit.connection.store.list(visit.connection.keys.head)).revision
        since = min(since, now)
    messages = _messages(visit, kinds, since or view.revision)
    headers = {"X-Accel-Buffering": "no"}
    return StreamingResponse(messages, headers=headers, media_type="text/event-stream")


async def _messages(visit: Visit, kinds: set[str], since: int) -> AsyncIterator[str]:
    last, sent = None, dict[Ref, str]()
    async with aclosing(visit.views()) as views:
        async for view in views:
            if view is last:
                yield ":\n\n"
                continue
            now = {
                r: text for kind in sorted(kinds) for r, text in _texts(visit.caller, view, kind)
            }
            parts = _changes(sent, now) if last else [("snapshot", f"[{','.join(now.values())}]")]
            parts += _events(view, since)
            last, sent, since = view, now, max(since, view.revision)
            text = "".join(f"event: {name}\ndata: {data}\n\n" for name, data in parts)
            yield f"{text}event: synced\nid: {since}\ndata: {json.dumps(seen(view))}\n\n"


def _texts(caller: Caller, view: View, kind: str) -> list[tuple[Ref, str]]:
    def make() -> list[tuple[Ref, str]]:
        refs = view.cluster.refs(kind)
        return [(ref, json.dumps(object_json(caller, view.cluster, ref))) for ref in refs]

    return view.memo((watch, kind), make)


def _changes(old: dict[Ref, str], new: dict[Ref, str]) -> list[tuple[str, str]]:
    gone = ({"kind": ref.kind, "metadata": {"name": ref.name}} for ref in old if ref not in new)
    changed = [("changed", text) for ref, text in new.items() if old.get(ref) != text]
    return changed + [("deleted", json.dumps(one)) for one in gone]


def _events(view: View, since: int) -> list[tuple[str, str]]:
    at = view.event_revisions
    ordered = view.memo((watch,), lambda: sorted(view.events, key=lambda event: at[event.id]))
    first = bisect_right(ordered, since, key=lambda event: at[event.id])
    return [("event", json.dumps(event_of(one).to_json())) for one in ordered[first:]]


ENDPOINTS = (Endpoint("GET", "/watch", watch),)
