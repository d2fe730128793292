"""Builds the application that a Listener serves as `api` or as `console`."""

import json
from functools import cache

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from clusterctl.web.api.endpoint import PREFIX, openapi, routes_of
from clusterctl.web.api.endpoints import changing, people, reading, watching
from clusterctl.web.api.gate import Gate
from clusterctl.web.api.site import Site
from specs.listener import ListenerSpec

ENDPOINTS = (*reading.ENDPOINTS, *watching.ENDPOINTS, *changing.ENDPOINTS, *people.ENDPOINTS)


def application(site: Site, name: str, listener: ListenerSpec) -> Gate:
    routes = [Route(f"{PREFIX}/openapi.json", _describe), *routes_of(ENDPOINTS)]
    if "console" not in listener.serve:
        return Gate(site, name, listener, routes)
    from clusterctl.web.console.access import login, settings
    from clusterctl.web.console.app import ROUTES

    pages = (*login.ROUTES, *settings.ROUTES, *ROUTES)
    return Gate(site, name, listener, (*routes, *pages), login.refusal_page)


async def _describe(_request: Request) -> Response:
    return Response(_description(), media_type="application/json")


@cache
def _description() -> str:
    return json.dumps(openapi(ENDPOINTS))
