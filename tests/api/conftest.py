"""Two groups on a cluster in memory, with a clock and a quorum that a test can change."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from typing import Any

import httpx2
import pytest

from clusterctl.web.access.accounts import NewToken
from clusterctl.web.access.roles import Role
from clusterctl.web.api.site import Site
from reconciler.adapters.memory.faults import FINE, Fate, NoFaults
from reconciler.decide.records import Session
from reconciler.decide.records.maintenance import FEATURE
from reconciler.ports.store import NoLeader
from tests.api.given import accounts_of, client_of, site_of
from tests.clusterctl.conftest import KEYS, WALL, FakeCluster, SteadyClock, cluster
from tests.notices.conftest import _no_proxy, pki
from tests.notices.given import document

__all__ = ["_no_proxy", "cluster", "pki"]

V1 = "/api/v1"
MOVE = {"verb": "move", "target": "group/web"}
FENCE = {"verb": "fence", "target": "server/n1"}
PAYROLL = "{group: payroll, type: application, command: [pay, hunter2]}"
_MORE = document("Group", "payroll", "{startup: manual}") + document("Resource", "pay", PAYROLL)
_CONTENTS: dict[str, bytes] = {}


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


@pytest.fixture
def two_groups(cluster: FakeCluster) -> FakeCluster:
    if not _CONTENTS:
        assert cluster.online().run("apply", cluster.file("more.yaml", _MORE)).code == 0
        for key, value in cluster.records(KEYS.session("")).items():
            cluster.put(key, Session.from_bytes(value).model_copy(update={"features": (FEATURE,)}))
        _CONTENTS.update(cluster.records(KEYS.root))
    for key, value in _CONTENTS.items():
        cluster.put(key, value)
    return cluster


@pytest.fixture
async def world(two_groups: FakeCluster) -> AsyncIterator[World]:
    async with AsyncExitStack() as stack:
        yield World(two_groups, stack)
