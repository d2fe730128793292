"""Two groups on a cluster in memory, with a clock and a quorum that a test can change."""

from contextlib import AsyncExitStack
from typing import Any

import httpx2

from clusterctl.access.accounts import NewToken
from clusterctl.access.roles import Role
from clusterctl.web.api.site import Site
from reconciler.ports.store import NoLeader
from tests.support.api.given import accounts_of, client_of, site_of
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster, SteadyClock
from tests.support.memory_store.faults import FINE, Fate, NoFaults

V1 = "/api/v1"
MOVE = {"verb": "move", "target": "group/web"}
FENCE = {"verb": "fence", "target": "server/n1"}
PAYROLL = "{group: payroll, type: application, command: [pay, hunter2]}"


class Clock(SteadyClock):
    def __init__(self, ahead_s: float) -> None:
        self.ahead_s = ahead_s

    def wall(self) -> float:
        return WALL + self.ahead_s


class Quorum(NoFaults):
    is_lost = False

    def fate(self, operation: str, key: str) -> Fate:
        if self.is_lost and (operation, key) == ("list", KEYS.root):  # as a watch begins
            return Fate(error=NoLeader("no leader"))
        if self.is_lost and operation != "unconfirmed":
            raise NoLeader("no leader")  # at once, where a real store tries until its time-out
        return FINE

    def watch_cut(self, prefix: str) -> str | None:
        return "no leader" if self.is_lost else None


class World:
    def __init__(self, cluster: FakeCluster, stack: AsyncExitStack) -> None:
        self.cluster, self.stack, self.quorum = cluster, stack, Quorum()
        self.site = self.server("n1")
        self.accounts = accounts_of(self.site)

    def server(self, name: str, ahead_s: float = 0.0) -> Site:
        state, types = self.cluster.state, self.cluster.catalogue
        return site_of(state, types, name, clock=Clock(ahead_s), faults=self.quorum)

    async def client(
        self, role: str | None = None, *groups: str, on: Site | None = None, **more: Any
    ) -> httpx2.AsyncClient:
        made = client_of(on or self.site, role and Role(role), groups, **more)
        return await self.stack.enter_async_context(made)

    async def program(self, role: str, *groups: str) -> httpx2.AsyncClient:
        token = await self.accounts.create_token(NewToken(name=role, role=role, groups=groups))
        client = await self.client()
        client.headers["Authorization"] = f"Bearer {token}"
        return client

    async def same_on(self, site: Site, client: httpx2.AsyncClient) -> httpx2.AsyncClient:
        other = await self.client(on=site)
        other.headers, other.cookies = client.headers, client.cookies
        return other

    def let_pass(self, seconds: float) -> None:
        self.cluster.state.expire_leases(self.cluster.state.clock.now() + seconds)
