"""Serves `GET /groups/NAME`: 200 where the group runs, for load balancers.

Nothing is cached. Each answer comes from a question that the agent got after the request arrived.
Requests share questions, so the agent's load has a bound whatever the clients do.
"""

import asyncio
from typing import Any

from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

from clusterctl.sidecar import AgentLink
from specs.listener import ListenerSpec

GATHER_S = 0.005
LONGEST_NAME = 200


class GroupsEndpoint:
    def __init__(self, link: AgentLink) -> None:
        self._link = link
        self._groups: set[str] = set()
        self._next: asyncio.Task[Any] | None = None

    def routes(self, _listener: str, _spec: ListenerSpec) -> list[Route]:
        return [Route("/groups/{name}", self._answer, methods=("GET", "OPTIONS"))]

    async def _answer(self, request: Request) -> JSONResponse:
        group = request.path_params["name"][:LONGEST_NAME]
        self._groups.add(group)
        if self._next is None:
            self._next = asyncio.create_task(self._ask())
        reasons = await asyncio.shield(self._next)
        if reasons is None:
            status, reason = 503, "the agent does not answer"
        elif group not in reasons:
            status, reason = 404, "there is no such group"
        else:
            status, reason = 200 if reasons[group] is None else 503, reasons[group] or ""
        server = self._link.setup.config.server
        body = {"group": group, "server": server, "serving": status == 200, "reason": reason}
        return JSONResponse(body, status, {"Cache-Control": "no-store"})

    async def _ask(self) -> Any:
        await asyncio.sleep(GATHER_S)
        groups, self._groups, self._next = self._groups, set(), None
        return await self._link.ask("serving", groups=sorted(groups))
