"""Lists the pages of the console. A new page is one more line in `_MODULES`."""

from importlib import import_module

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute

from clusterctl.client.failure import Failure
from clusterctl.web.console.frame.render import render

_MODULES = (
    "configure.routes",
    "frame.assets",
    "frame.live",
    "frame.preferences",
    "pages.act",
    "pages.cluster",
    "pages.events",
    "pages.failover",
    "pages.fleet",
    "pages.group",
    "pages.groups",
    "pages.health",
    "pages.logs",
    "pages.mirror",
    "pages.monitor",
    "pages.operations",
    "pages.report",
    "pages.resource",
    "pages.server",
    "pages.simulator",
    "wizard.routes",
)
ROUTES: list[BaseRoute] = [
    route for name in _MODULES for route in import_module(f"clusterctl.web.console.{name}").ROUTES
]


def failure_page(request: Request, failure: Failure, status: int) -> Response:
    message, command = failure.message, failure.next_command
    return render(request, "frame/error.html", status, message=message, next_command=command)
