"""The page for downloading the support archive of `clusterctl report`."""

import asyncio

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from clusterctl.access.roles import Role
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.report.archive import archive_name, files_of, packed
from clusterctl.report.collect import collect_from, new_material
from clusterctl.web.api.visit import visit_of
from clusterctl.web.console.frame.render import render

HOURS = ("1", "24", "168")


async def _show(request: Request) -> Response:
    visit_of(request).require(Role.ADMIN)
    return render(request, "pages/report.html")


async def _download(request: Request) -> Response:
    visit = visit_of(request)
    visit.require(Role.ADMIN)  # it has the specs and logs of all groups
    if (hours := visit.text("hours")) not in HOURS:
        raise Failure(f"hours must be one of {', '.join(HOURS)}", ExitCode.USAGE)
    visit.site.changes.take(f"reports for {visit.caller.name}")
    await visit.audit("report", "cluster", f"the last {hours} h")
    cluster, now = visit.connection.settings.cluster, visit.connection.clock.wall()
    found = await asyncio.to_thread(new_material, cluster, now - int(hours) * 3600, now)
    await collect_from(visit.connection, found)
    name = archive_name(cluster, now)
    body = await asyncio.to_thread(lambda: packed(files_of(found)[0], name, now))
    headers = {"Content-Disposition": f'attachment; filename="{name}.tar.gz"'}
    return Response(body, headers=headers, media_type="application/gzip")


ROUTES = [Route("/report", _show), Route("/report", _download, methods=("POST",))]
