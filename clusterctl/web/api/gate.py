"""Admits a request after checking limits, authentication and cross-site request forgery.

Every path requires a login unless it is listed as public, so new pages are protected by default.
"""

import hmac
import re
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from urllib.parse import parse_qsl

from starlette.datastructures import FormData, MutableHeaders
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import BaseRoute, Router
from starlette.types import Message, Receive, Scope, Send

from clusterctl.access.limits import TooOften
from clusterctl.access.roles import ANY_GROUP, Forbidden, Method, NotLoggedIn, Role
from clusterctl.actions.operations import ACTING_FOR
from clusterctl.client.failure import Failure
from clusterctl.web.api import session_key
from clusterctl.web.api.body import read_body
from clusterctl.web.api.problems import failure_of, headers_for, problem_response
from clusterctl.web.api.site import Site
from clusterctl.web.api.visit import Visit
from specs.listener import ListenerSpec

BODY_BYTES, SPECS_BYTES = 64 * 1024, 4 * 2**20
BODY_S = 30.0
MAX_FIELDS = 5000
MAX_OPEN, FEW_OPEN, CROWDED = 400, 10, 600
"""Limits on one caller's concurrent requests. Streams stay open, and must leave room for others."""

PUBLIC = ("/login", "/handover", "/api/v1/login", "/api/v1/openapi.json")
_PUBLIC_FOLDERS = ("/static/", "/login/")
_POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; base-uri 'none'; "
    "frame-ancestors 'none'; connect-src {consoles}; form-action {consoles}"
)
_HEADERS = {
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
    # A stricter one would blank the Origin of a hand-over, or lose the key without scripts.
    "Referrer-Policy": "strict-origin-when-cross-origin",
}

FailurePage = Callable[[Request, Failure, int], Response]


@dataclass
class Gate:
    """The ASGI application that authenticates and checks each request to one Listener."""

    site: Site
    name: str
    listener: ListenerSpec
    routes: Sequence[BaseRoute]
    failure_page: FailurePage | None = None

    def __post_init__(self) -> None:
        self._router = Router(self.routes, redirect_slashes=False)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        # Without the handlers of an application around this one, all errors arrive here.
        scope = {**scope, "app": self, "starlette.exception_handlers": ({}, {})}
        given, query = session_key.take_key(scope["query_string"].decode("latin-1"))
        scope["query_string"] = query.encode("latin-1")
        request, has_begun = Request(scope, receive), False
        visit = scope["visit"] = Visit(self.site, self.listener, self.name, request)
        visit.key = request.headers.get(
            session_key.HEADER, "" if session_key.is_pass(given) else given
        )
        visit.in_address = given

        async def send_with_headers(message: Message) -> None:
            nonlocal has_begun
            if message["type"] == "http.response.start":
                has_begun = True
                _add_headers(visit, MutableHeaders(scope=message))
            await send(message)

        try:
            visit.site.requests.take(visit.client)
            kept = session_key.key_of_referrer(request) if visit.lacks_key and not given else ""
            if kept and session_key.opens_page(request):
                again = RedirectResponse(session_key.with_key(query and f"?{query}", kept), 307)
                await again(scope, receive, send_with_headers)
            else:
                await self._serve(visit, await _admit(visit, request), receive, send_with_headers)
        except Exception as error:  # noqa: BLE001 - every client gets an answer
            failure, status = failure_of(error)
            if has_begun:
                return
            has_token = isinstance(failure, NotLoggedIn) and "authorization" in request.headers
            if type(failure) is Forbidden or has_token:
                await visit.note_refusal(failure.message)
            response: Response = problem_response(failure, status)
            if self.failure_page is not None and not scope["path"].startswith("/api/"):
                response = self.failure_page(request, failure, status)
            response.headers.update(headers_for(error))
            await response(scope, receive, send_with_headers)

    async def _serve(self, visit: Visit, body: bytes, receive: Receive, send: Send) -> None:
        unread: list[Message] = [{"type": "http.request", "body": body}]

        async def receive_again() -> Message:
            return unread.pop() if unread else await receive()

        name, counts = visit.caller.name or visit.client, self.site.open_requests
        if counts[name] >= (MAX_OPEN if counts.total() < CROWDED else FEW_OPEN):
            raise TooOften(5)
        counts[name] += 1
        before = ACTING_FOR.set(name)
        try:
            await self._router(visit.http.scope, receive_again, send)
        finally:
            ACTING_FOR.reset(before)
            counts -= Counter((name,))  # which also forgets a name at zero


async def _admit(visit: Visit, request: Request) -> bytes:
    """Check that the request may be served, and return its body."""
    path, reads = request.scope["path"], request.method in ("GET", "HEAD")
    if path not in PUBLIC and not path.startswith(_PUBLIC_FOLDERS):
        await visit.recognise(or_old=reads or path == "/logout")
    if reads:
        return b""
    await _check_origin(visit, request)
    body = await read_body(
        request, SPECS_BYTES if visit.may(Role.EDITOR, ANY_GROUP) else BODY_BYTES, BODY_S
    )
    is_form = request.headers.get("content-type", "").startswith("application/x-www-form")
    if is_form and not path.startswith("/api/"):
        if body.count(b"&") >= MAX_FIELDS:
            raise HTTPException(413, f"a form may have at most {MAX_FIELDS} fields")
        visit.form = FormData([*parse_qsl(body.decode(errors="replace"), keep_blank_values=True)])
    given = request.headers.get("x-csrf-token") or visit.text("csrf")
    if visit.cookie and not hmac.compare_digest(given.encode(), visit.csrf.encode()):
        raise Forbidden("the CSRF token is missing or invalid; reload the page")
    return body


async def _check_origin(visit: Visit, request: Request) -> None:
    """Refuse cross-site requests. This is the only CSRF defence for logins and certificates."""
    origin, site = request.headers.get("origin"), request.headers.get("sec-fetch-site")
    if site == "same-origin" or (site in (None, "none") and origin in (None, visit.origin)):
        return
    if request.scope["path"] == "/handover":
        others = visit.other_consoles(await visit.site.live.view())
        by_name = (f"https://{server}:{visit.listener.port}" for server in others)
        known = {url.removesuffix(":443") for url in (*others.values(), *by_name)}
        if origin in known:
            return
        raise NotLoggedIn("the referring page is not a console of this cluster")
    raise Forbidden("cross-site requests are not allowed")


def _proof(visit: Visit) -> str:
    """Return the session key or URL token that a redirect within the console must carry, or ""."""
    if visit.lacks_key and session_key.is_pass(visit.in_address):
        # A public page reads no session. After a handover, the browser has no other copy yet.
        return visit.in_address
    has_no_scripts = visit.in_address == visit.key
    return visit.key and (visit.key if has_no_scripts else visit.new_pass())


def _add_headers(visit: Visit, headers: MutableHeaders) -> None:
    view = visit.site.live.latest if visit.caller.method is not Method.NONE else None
    consoles = " ".join(("'self'", *(visit.other_consoles(view).values() if view else ())))
    headers["Content-Security-Policy"] = _POLICY.format(consoles=consoles)
    if re.match(r"/(?![/\\])", headers.get("location", "")) and (proof := _proof(visit)):
        headers["location"] = session_key.with_key(headers["location"], proof)
    for name, value in _HEADERS.items():
        headers.setdefault(name, value)
