"""Serves pages that update live. `static/live.js` is the browser's side.

A live page and its event stream share one URL. The stream sends the template's block `live`
whenever that block changes. The block is rendered once for all browsers with the same permissions
and language, so it must not contain per-user data such as a CSRF token. Nothing is queued for a
slow browser.
"""

import asyncio
import json
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing, suppress
from functools import lru_cache, partial
from typing import Any

from pydantic import ValidationError
from starlette.requests import Request
from starlette.responses import JSONResponse, Response, StreamingResponse
from starlette.routing import Route

from clusterctl.access.roles import ANY_GROUP, NotFound, NotLoggedIn, Role
from clusterctl.access.visibility import group_of
from clusterctl.actions.verbs import Action
from clusterctl.language import current_language
from clusterctl.web.api.actions import may_act
from clusterctl.web.api.live import View
from clusterctl.web.api.visit import Visit, visit_of
from clusterctl.web.console.frame.allowance import allowance_of
from clusterctl.web.console.frame.moment import Moment
from clusterctl.web.console.frame.render import language_of, render, verdict_parts
from clusterctl.web.console.frame.templates import block
from reconciler.ports.store import StoreError

BEAT_S = 1.0
REST_S = 0.0005
"""Delay after a change, per open stream, which bounds the total rendering work."""
QUORUM_S = 1.0
_PARAMETERS = ("q", "troubled", "about", "severe", "before", "next")
_READERS = {
    "logs": Role.OPERATOR,
    "read-spec": Role.EDITOR,
    "examine": Role.VIEWER,
    "report": Role.ADMIN,
}

Query = Mapping[str, str]
Values = dict[str, Any]
Content = Callable[[View], str]


def live_page(
    path: str, template: str, values: Callable[[Moment, Query], Values], *, whole: bool = False
) -> Route:
    """Return the route of a page that updates live.

    The template gets `values`, and also `now`, `query` and `may(verb, target)`. With `whole`, the
    page is refused to callers who may see only some groups.
    """

    async def answer(request: Request) -> Response:
        visit, query = visit_of(request), query_of(request)
        visit.require(Role.VIEWER, None if whole else ANY_GROUP)

        def all_values(view: View) -> Values:
            now = Moment.of(view, visit.types)
            shared = {"now": now, "query": query, "may": partial(_may, visit, now)}
            return shared | values(now, query)

        def html(view: View) -> str:
            try:
                return block(template, "live", all_values(view))
            except NotFound as gone:
                said = {"message": gone.message, "next_command": gone.next_command}
                return block("frame/error.html", "content", said)

        def content(view: View) -> str:
            return view.memo((path, current_language(), *query.items()), partial(html, view))

        if wants_stream(request):
            return stream(request, content)
        await allowance_of(visit).wait()
        view = await visit.view()
        with language_of(request), allowance_of(visit).charged():
            return render(request, template, is_live=True, **all_values(view))

    return Route(path, answer)


def query_of(request: Request) -> Query:
    """Return the query parameters that pages use.

    Unknown parameters are dropped, so that they cannot force a page to be rendered again.
    """
    given = request.query_params
    return {name: given[name] for name in _PARAMETERS if given.get(name)} | request.path_params


def _may(visit: Visit, now: Moment, verb: str, target: str) -> bool:
    """Return whether the page should offer this action to the caller.

    Permissions are checked again when the action is requested.
    """
    if verb in _READERS:
        return visit.may(_READERS[verb], group_of(now.specs, target))
    try:
        action = Action.model_validate({"verb": verb, "target": target})
    except ValidationError:  # a next command about a kind that only the command line takes
        return False
    return not now.stale_since and may_act(visit, action, now.state)


def wants_stream(request: Request) -> bool:
    return request.headers.get("accept") == "text/event-stream"


def stream(request: Request, content: Content | None) -> Response:
    """Return an event stream of changes to the cluster's overall health and to the page content.

    `content` is also polled between changes of the cluster.
    """
    headers = {"X-Accel-Buffering": "no"}
    return StreamingResponse(_messages(request, content), 200, headers, "text/event-stream")


async def _messages(request: Request, content: Content | None) -> AsyncGenerator[bytes, None]:
    visit = visit_of(request)
    clock, allowance = visit.connection.clock, allowance_of(visit)
    sent: Mapping[str, str] = {}
    beat_at = float("-inf")
    async with aclosing(_each_beat(visit.views())) as views:
        async for view in views:
            if allowance.wait_s:
                continue  # without a beat, so that a page which is kept waiting turns grey
            with language_of(request), allowance.charged():
                parts = dict(verdict_parts(visit, view))
                parts |= {"live": content(view)} if content else {}
            changed = tuple(part for part in parts.items() if sent.get(part[0]) != part[1])
            if not changed and clock.now() - beat_at < BEAT_S / 2:
                continue
            sent, beat_at = parts, clock.now()
            beat = {"ms": beat_at * 1000, "wall": clock.wall(), "stale": bool(view.stale_since)}
            yield (_parts_message(changed) if changed else b"") + _message("beat", beat)
            if changed:
                await clock.sleep(REST_S * visit.site.open_requests.total())
    try:
        await visit.recognise(or_old=True)
    except NotLoggedIn:
        yield _message("ended", {})


async def _each_beat(views: AsyncGenerator[View, None]) -> AsyncGenerator[View, None]:
    """Yield each new view, and repeat the last one periodically while nothing changes."""
    view = await anext(views, None)
    coming: asyncio.Future[View | None] | None = None
    try:
        while view is not None:
            yield view
            coming = coming or asyncio.ensure_future(anext(views, None))
            await asyncio.wait([coming], timeout=BEAT_S)
            if coming.done():
                view, coming = coming.result(), None
    finally:
        if coming is not None:
            coming.cancel()


@lru_cache(maxsize=16)
def _parts_message(parts: tuple[tuple[str, str], ...]) -> bytes:
    return _message("parts", dict(parts))


def _message(name: str, data: Mapping[str, object]) -> bytes:
    return f"event: {name}\ndata: {json.dumps(data)}\n\n".encode()


async def _verdict(request: Request) -> Response:
    """Stream the cluster's overall health to pages that have no live content, such as forms."""
    return stream(request, None) if wants_stream(request) else Response(status_code=204)


async def _ready(request: Request) -> Response:
    """Report whether this server can read the store, so that a browser can switch to its console.

    This request needs no login.
    """
    connection, is_live = visit_of(request).connection, False
    with suppress(StoreError):
        await connection.store.get(connection.keys.head, timeout_s=QUORUM_S)
        is_live = True
    return JSONResponse({"live": is_live}, headers={"Access-Control-Allow-Origin": "*"})


ROUTES = [Route("/verdict", _verdict), Route("/login/ready", _ready)]
