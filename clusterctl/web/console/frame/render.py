"""Renders a template in the common page layout, for the caller's language and permissions."""

import gzip
import re
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager
from typing import Any

from markupsafe import Markup
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from clusterctl.access.roles import ANY_GROUP, Role
from clusterctl.language import N_, _, current_language, negotiate, use_language
from clusterctl.web.api import session_key
from clusterctl.web.api.live import View
from clusterctl.web.api.visit import Visit, visit_of
from clusterctl.web.console.frame.moment import Moment
from clusterctl.web.console.frame.templates import block, environment

LANGUAGE_COOKIE, THEME_COOKIE = "clusterctl-language", "clusterctl-theme"
THEMES = ("auto", "light", "dark")
MENU = (
    ("/", N_("Cluster"), Role.VIEWER, ANY_GROUP, ("server",)),
    ("/groups", N_("Groups"), Role.VIEWER, ANY_GROUP, ("group", "resource", "monitor", "mirror")),
    ("/events", N_("Events"), Role.VIEWER, ANY_GROUP, ("event", "failover")),
    ("/operations", N_("Operations"), Role.VIEWER, ANY_GROUP, ("operation", "act")),
    ("/health", N_("Health"), Role.VIEWER, None, ("report",)),
    ("/simulator", N_("Simulator"), Role.VIEWER, None, ()),
    ("/configure", N_("Configuration"), Role.EDITOR, ANY_GROUP, ()),
    ("/wizard", N_("Wizard"), Role.ADMIN, None, ()),
    ("/fleet", N_("Fleet"), Role.VIEWER, None, ()),
    ("/settings", N_("Settings"), Role.VIEWER, ANY_GROUP, ()),
)
"""Path, label, who sees the entry (role and group), and the other pages that count as it."""


def language_of(request: Request) -> AbstractContextManager[None]:
    """Return the language chosen in the menu, or else the browser's preferred language."""
    offered = request.headers.get("accept-language", "")
    return use_language(negotiate(offered, request.cookies.get(LANGUAGE_COOKIE)))


def local_path(text: str) -> str:
    """Return the URL unchanged if it is within this console.

    Otherwise return the start page's URL.
    """
    return text if re.fullmatch(r"/(?![/\\])[!-~]*", text) else "/"


def render(request: Request, template: str, /, status: int = 200, **values: Any) -> Response:
    """Render a template as the response.

    The template gets `values`, `visit`, `csrf` and `frame`.
    """
    visit = visit_of(request)
    with language_of(request):
        shared = {"visit": visit, "csrf": visit.csrf, "frame": _frame(request, visit)}
        html = environment().get_template(template).render(shared | values)
    body = html.encode(errors="replace")
    # The length of a compressed page that echoes its request would leak the tokens in it.
    repeats_nothing = request.scope["path"] == "/" and not request.scope["query_string"]
    if repeats_nothing and "gzip" in request.headers.get("accept-encoding", ""):
        return HTMLResponse(gzip.compress(body, 5), status, {"Content-Encoding": "gzip"})
    return HTMLResponse(body, status)


def verdict_parts(visit: Visit, view: View) -> Mapping[str, str]:
    """Return the cluster status that every page shows, as HTML fragments by element id."""
    name = "frame/verdict.html"

    def make() -> dict[str, str]:
        values, blocks = (
            {"now": Moment.of(view, visit.types)},
            environment().get_template(name).blocks,
        )
        return {one: Markup(block(name, one, values)) for one in blocks}  # noqa: S704 - escaped there

    return view.memo((name, current_language()), make)


def _frame(request: Request, visit: Visit) -> dict[str, Any]:
    latest = visit.site.live.latest if visit.may(Role.VIEWER, ANY_GROUP) else None
    view, theme = latest and latest.seen_by(visit.caller), request.cookies.get(THEME_COOKIE)
    path, query = request.scope["path"], request.scope["query_string"].decode("latin-1")
    here = local_path(f"{path}?{query}".rstrip("?") if request.method == "GET" else "")
    key = visit.key if visit.cookie.endswith(visit.key) else ""
    came_by_pass = key and request.method == "GET" and session_key.is_pass(visit.in_address)
    return {
        "cluster": visit.connection.settings.cluster,
        "server": visit.site.server,
        "who": visit.caller.name,
        "wall": visit.connection.clock.wall(),
        "theme": theme if theme in THEMES else THEMES[0],
        "here": here,
        "menu": list(_menu(visit, path.removeprefix("/").partition("/")[0])),
        "is_stale": bool(view and view.stale_since),
        "parts": verdict_parts(visit, view) if view else {},
        "others": list(visit.other_consoles(view).values()) if view else [],
        "ticket": visit.ticket,
        "key": key,
        "without_scripts": session_key.with_key(here, key) if came_by_pass else "",
    }


def _menu(visit: Visit, page: str) -> Iterator[tuple[str, str, bool]]:
    for path, label, role, group, others in MENU:
        if visit.may(role, group):
            yield path, _(label), page in (path.removeprefix("/"), *others)
