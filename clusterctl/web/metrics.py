"""Serves `GET /metrics`. The data is read only for a scrape, and at most once a second."""

import asyncio
from contextlib import suppress

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from clusterctl.client.connection import Connection
from clusterctl.sidecar import AgentLink
from clusterctl.views.cluster_state import ClusterState, read_run
from clusterctl.web.series import Scrape
from reconciler.ports.store import MemberHealth, StoreError
from reconciler.sidecar_messages import Gauges
from reconciler.spec_revisions import RepositoryError, StoredSet
from specs.listener import ListenerSpec

FRESH_S = 1.0
STORE_S = 4.0
"""Store timeout.

It is well below Prometheus's 10 s, so that a scrape shows why metrics are missing.
"""


class MetricsEndpoint:
    def __init__(self, link: AgentLink, connection: Connection) -> None:
        self._link, self._connection = link, connection
        self._lock = asyncio.Lock()
        self._text, self._made_at = b"", float("-inf")
        self._specs: StoredSet | None = None

    def routes(self, _listener: str, _spec: ListenerSpec) -> list[Route]:
        return [Route("/metrics", self._answer)]

    async def _answer(self, _request: Request) -> Response:
        async with self._lock:
            if self._connection.clock.now() - self._made_at > FRESH_S:
                self._text = await self._scrape()
                self._made_at = self._connection.clock.now()
        return Response(self._text, media_type="text/plain; version=0.0.4")

    async def _scrape(self) -> bytes:
        cluster, members = await asyncio.gather(self._cluster(), self._members())
        said, config = await self._link.ask("gauges"), self._link.setup.config
        gauges = Gauges.model_validate(said) if said else None
        scrape = Scrape(config.cluster, config.server, gauges, cluster, members)
        # Thousands of series take a while, and load balancers must not wait for them.
        return await asyncio.to_thread(scrape.text)

    async def _members(self) -> tuple[MemberHealth, ...]:
        with suppress(StoreError):
            return await self._connection.store.members()
        return ()

    async def _cluster(self) -> ClusterState | None:
        connection = self._connection
        with suppress(StoreError, RepositoryError, TimeoutError):
            async with asyncio.timeout(STORE_S):
                if self._specs is None or self._specs.revision < self._link.setup.revision:
                    self._specs = await connection.repository.read()
                records = await read_run(connection)
                return ClusterState(self._specs, records, connection.clock.wall())
        return None
