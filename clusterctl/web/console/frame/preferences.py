"""Stores the user's language and colour theme in the browser. No login is needed."""

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from clusterctl.language import LANGUAGES
from clusterctl.web.console.frame.render import LANGUAGE_COOKIE, THEME_COOKIE, THEMES, local_path

KEEP_S = 365 * 86400


async def _choose(request: Request) -> Response:
    query = request.query_params
    response = RedirectResponse(local_path(query.get("next", "")), 303)
    if query.get("language") in LANGUAGES:
        response.set_cookie(LANGUAGE_COOKIE, query["language"], KEEP_S, httponly=True)
    if query.get("theme") in THEMES:
        response.set_cookie(THEME_COOKIE, query["theme"], KEEP_S, httponly=True)
    return response


ROUTES = [Route("/login/preferences", _choose)]
