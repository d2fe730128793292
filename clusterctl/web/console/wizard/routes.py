"""Lists and serves the wizard's steps. A posted form is processed before the page is shown."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, NamedTuple

from starlette.responses import Response

from clusterctl.access.roles import PasswordNeeded, Role
from clusterctl.client.failure import Failure
from clusterctl.language import N_
from clusterctl.web.console.configure.workspace import Workspace, page_route
from clusterctl.web.console.wizard import failover, fencing, group, monitors, resources, servers
from reconciler.ports.store import StoreError


class Step(NamedTuple):
    """One step of the wizard.

    `act` processes its form, and returns the next page's URL, or "" to show this step again.
    """

    title: str
    template: str
    values: Callable[[Workspace], Awaitable[dict[str, Any]]]
    act: Callable[[Workspace], Awaitable[str]] | None = None


STEPS = (
    Step(N_("Servers"), "servers", servers.values, servers.act),
    Step(N_("Networks"), "networks", servers.network_values),
    Step(N_("Quorum and fencing"), "fencing", fencing.values, fencing.act),
    Step(N_("Group"), "group", group.values, group.act),
    Step(N_("Resources"), "resources", resources.values),
    Step(N_("Monitors"), "monitors", monitors.values, monitors.act),
    Step(N_("Apply and test"), "failover", failover.values, failover.act),
)


def _is_navigation(space: Workspace) -> bool:
    is_foreign = space.request.headers.get("sec-fetch-site") == "cross-site"
    return not (is_foreign or space.is_in_place or space.query("ask") or space.view.stale_since)


async def _serve(space: Workspace) -> Response:
    if not space.step:
        return space.go(f"/wizard/{space.draft.step}")
    step, failure = STEPS[space.step - 1], None
    if space.query("ask"):
        space.count_inquiry()
    if space.posted and step.act:
        try:
            if following := await step.act(space):
                return space.go(following)
        except PasswordNeeded:
            raise
        except Failure as error:
            failure = error
    elif space.step != space.draft.step and _is_navigation(space):
        with suppress(StoreError, Failure):  # the page is of use without the bookmark
            await space.change(lambda draft: draft.but(step=space.step))
    values = {"steps": STEPS, "failure": failure, **await step.values(space)}
    return space.page(f"wizard/{step.template}.html", 422 if failure else 200, **values)


ROUTES = [page_route(path, _serve, Role.ADMIN, None) for path in ("/wizard", "/wizard/{step}")]
