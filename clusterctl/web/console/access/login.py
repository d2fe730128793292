"""Logs a browser in by password, one-time link, single sign-on, or another server's ticket."""

import re
import secrets
from typing import TYPE_CHECKING
from urllib.parse import quote, unquote

from starlette.requests import Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.routing import Route

from clusterctl.access.accounts import bind_subject, find_user
from clusterctl.access.login import session_for
from clusterctl.access.roles import NOBODY, Method, NotFound, NotLoggedIn, PasswordNeeded
from clusterctl.client.failure import Failure
from clusterctl.web.api import session_key
from clusterctl.web.api.visit import Visit, visit_of
from clusterctl.web.console.app import failure_page
from clusterctl.web.console.frame.render import local_path, render
from clusterctl.web.console.frame.templates import url

if TYPE_CHECKING:
    from clusterctl.access.oidc import Flow


def refusal_page(request: Request, failure: Failure, status: int) -> Response:
    """Return the error page for a failed request, or a login or password form if needed."""
    visit, path = visit_of(request), request.scope["path"]
    here = local_path(
        f"{quote(path)}?{request.scope['query_string'].decode('latin-1')}".rstrip("?")
    )
    is_part = "hx-request" in request.headers
    if isinstance(failure, PasswordNeeded):
        kept = [pair for pair in visit.form.multi_items() if pair[0] != "current_password"]
        page = "access/confirm_form.html" if is_part else "access/confirm.html"
        problem = failure if visit.text("current_password") else None
        return render(request, page, status, here=here, kept=kept, problem=problem)
    if path.startswith(("/login", "/handover")):
        return _login_page(request, failure, status)
    if not isinstance(failure, NotLoggedIn):
        return failure_page(request, failure, status)
    if is_part:
        return Response(status_code=401, headers={"HX-Refresh": "true"})
    is_script = request.headers.get("sec-fetch-mode", "navigate") != "navigate"
    if is_script or request.method != "GET" or "event-stream" in request.headers.get("accept", ""):
        return _login_page(request, failure, status)
    if visit.lacks_key:  # the page's script comes back with the key, if this browser has it
        return render(request, "access/login.html", status, problem=None, next=here, resume=True)
    visit.key = ""
    return RedirectResponse(url("/login", next=here), 303)


def _next(request: Request) -> str:
    return local_path(visit_of(request).text("next") or request.query_params.get("next", ""))


def _login_page(request: Request, problem: Failure | None = None, status: int = 200) -> Response:
    visit_of(request).caller = NOBODY
    return render(request, "access/login.html", status, problem=problem, next=_next(request))


def _enter(visit: Visit, path: str) -> Response:
    is_browser = session_key.is_browser(visit.http)
    cookie, visit.key = session_key.split(visit.cookie) if is_browser else (visit.cookie, "")
    return visit.set_cookie(RedirectResponse(path, 303), cookie)


async def _login(request: Request) -> Response:
    if request.method != "POST":
        return _to_own_host(request) or _login_page(request)
    visit = visit_of(request)
    name, password = visit.text("name").strip(), visit.text("password")
    await visit.log_in(await visit.check_password(name, password))
    return await visit.remember_browser(_enter(visit, _next(request)))


def _to_own_host(request: Request) -> Response | None:
    """Redirect a browser from 127.0.0.1 to a random subdomain of localhost; None if not needed.

    This protects the cookie of `clusterctl console`. A cookie for 127.0.0.1 would be sent to every
    local program that listens on a port. Chromium and Firefox resolve such subdomains themselves;
    other browsers may not.
    """
    resolves = re.search(r"Chrome/|Firefox/", request.headers.get("user-agent", ""))
    is_shared = request.url.hostname in ("127.0.0.1", "localhost")
    if visit_of(request).listener_name or not (resolves and is_shared):
        return None
    return RedirectResponse(request.url.replace(hostname=f"{secrets.token_hex(12)}.localhost"), 303)


async def _by_link(request: Request) -> Response:
    visit = visit_of(request)
    if request.method == "HEAD":  # a program that only checks the link must not use it up
        return Response()
    if elsewhere := _to_own_host(request):
        return elsewhere
    await visit.log_in(await visit.site.sessions.use_link(request.query_params.get("code", "")))
    await visit.site.sessions.confirm(visit.cookie)
    return _enter(visit, _next(request))


async def _hand_over(request: Request) -> Response:
    visit = visit_of(request)
    sessions = visit.site.sessions
    visit.cookie = await sessions.hand_over(visit.text("ticket"), visit.client)
    visit.caller = await sessions.caller(
        visit.cookie, visit.client, visit.listener.login, or_old=True
    )
    await visit.auditor.note("handover", kind="login")
    return _enter(visit, _next(request))


async def _pass(request: Request) -> Response:
    return PlainTextResponse(visit_of(request).new_pass())


async def _logout(request: Request) -> Response:
    visit = visit_of(request)
    await visit.log_out()
    return _enter(visit, "/login")


def _flow(visit: Visit, secret: str) -> "Flow":
    if visit.listener.login.oidc is None:
        raise NotFound(
            "single sign-on (login.oidc) is not configured",
            "clusterctl explain listener.spec.login",
        )
    from clusterctl.access.oidc import Flow

    visit.site.provider_calls.take(visit.client)
    return Flow(visit.listener.login.oidc, secret, f"{visit.origin}/login/oidc/back")


async def _to_provider(request: Request) -> Response:
    visit, secret = visit_of(request), secrets.token_hex(32)
    there = await _flow(visit, secret).begin(afresh="afresh" in request.query_params)
    begun = f"{secret}.{quote(_next(request), safe='')}"
    return visit.set_cookie(RedirectResponse(there, 303), begun, "oidc")


async def _from_provider(request: Request) -> Response:
    visit, query = visit_of(request), request.query_params
    secret, _, path = request.cookies.get(visit.cookie_name("oidc"), "").partition(".")
    flow, wall = _flow(visit, secret), visit.connection.clock.wall()
    try:
        who = await flow.finish(query.get("state", ""), query.get("code", ""), wall)
        user = await find_user(visit.site.vault, who.name, or_old=True)
        if user is None and who.groups_problem:
            raise NotLoggedIn(who.groups_problem)
        if user is not None and user.account.login is Method.OIDC:
            await bind_subject(visit.site.vault, user, who.subject)
        login = visit.listener.login
        await visit.log_in(session_for(who.name, Method.OIDC, user, who.groups, login))
    except NotLoggedIn as error:
        await visit.note_refusal(error.message)
        raise
    if who.is_fresh:
        await visit.site.sessions.confirm(visit.cookie)
    return visit.set_cookie(_enter(visit, local_path(unquote(path))), "", "oidc")


ROUTES = [
    Route("/login", _login, methods=["GET", "POST"]),
    Route("/login/link", _by_link),
    Route("/login/oidc", _to_provider),
    Route("/login/oidc/back", _from_provider),
    Route("/handover", _hand_over, methods=["POST"]),
    Route("/session-pass", _pass),
    Route("/logout", _logout, methods=["POST"]),
]
