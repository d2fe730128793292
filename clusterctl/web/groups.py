"""Serves `GET /groups/NAME` for load balancers: the status is 200 if the group runs here.

Each response is based on a query sent to the agent after the request arrived. Concurrent requests
share a query, which limits the load on the agent. An earlier positive answer is reused only while
the agent restarts; see `decide.local.serving.valid_without_agent`.
"""

import asyncio
import time
from collections.abc import Mapping
from typing import Any, NamedTuple

from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

from clusterctl.sidecar import AgentLink
from reconciler.adapters.linux.local_state import FileLocalState
from specs.listener import ListenerSpec

GATHER_S = 0.005
MAX_NAME_LENGTH = 200


class Grant(NamedTuple):
    """Permission to report a group as running here, even after the agent has exited.

    It expires at a time on CLOCK_MONOTONIC.
    """

    epoch: int
    until: float


class GroupsEndpoint:
    def __init__(self, link: AgentLink) -> None:
        self._link = link
        self._groups: set[str] = set()
        self._next: asyncio.Task[Any] | None = None
        self._granted: dict[str, Grant] = {}
        self._inherited: dict[str, Grant] = {}  # the previous agent's, until adoption

    def routes(self, _listener: str, _spec: ListenerSpec) -> list[Route]:
        return [Route("/groups/{name}", self._answer, methods=("GET", "OPTIONS"))]

    def inherit(self, grants: Mapping[str, Grant]) -> None:
        self._inherited = dict(grants)

    def grants(self) -> dict[str, Grant]:
        """Return, by group, the unexpired permissions to report it as running without an agent.

        A permission is dropped once the next agent has recorded on disk that it released or stopped
        the group.
        """
        now, config = time.monotonic(), self._link.setup.config
        known = self._inherited | (self._granted if self._link.is_gone else {})
        if not (found := {group: one for group, one in known.items() if now < one.until}):
            return {}
        try:
            local = FileLocalState(config.state_directory, config.run_directory)
            dropped, started = local.dropped_epochs(), local.started_groups()
        except (OSError, ValueError):
            return {}
        return {
            group: one
            for group, one in found.items()
            if group in started and dropped.get(group, 0) < one.epoch
        }

    async def _answer(self, request: Request) -> JSONResponse:
        group = request.path_params["name"][:MAX_NAME_LENGTH]
        self._groups.add(group)
        if self._next is None:
            self._next = asyncio.create_task(self._ask())
        reasons, granted = await asyncio.shield(self._next)
        if group in granted:
            status, reason = 200, "the agent is restarting"
        elif reasons is None:
            status, reason = 503, "the agent does not answer"
        elif group not in reasons:
            status, reason = 404, "there is no such group"
        else:
            status, reason = 200 if reasons[group] is None else 503, reasons[group] or ""
        server = self._link.setup.config.server
        body = {"group": group, "server": server, "serving": status == 200, "reason": reason}
        return JSONResponse(body, status, {"Cache-Control": "no-store"})

    async def _ask(self) -> tuple[Any, Mapping[str, Grant]]:
        await asyncio.sleep(GATHER_S)
        groups, self._groups, self._next = sorted(self._groups), set(), None
        reasons, later = await asyncio.gather(
            self._link.ask("serving", groups=groups), self._link.ask("grants", groups=groups)
        )
        for group in groups if later is not None else ():
            self._granted.pop(group, None)
            if group in later["granted"]:
                self._granted[group] = Grant(*later["granted"][group])
            is_refused = reasons is None or reasons.get(group) is not None
            if not (is_refused and group in later["adopting"]):
                self._inherited.pop(group, None)
        return reasons, self.grants()
