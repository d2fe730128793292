"""People who use the pages as a browser without scripts does, on a cluster in memory."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from typing import Any

import pytest

from clusterctl.access.roles import Role
from clusterctl.web.api.site import Site
from reconciler.decide.records import Session
from reconciler.decide.records.maintenance import FEATURE
from tests.support.api.given import client_of, site_of
from tests.support.cli.fixtures import KEYS, FakeCluster, cluster
from tests.support.configure.fixtures import Opener, Page, all_types
from tests.support.console.fixtures import chromium

__all__ = ["chromium", "cluster"]

_online: dict[str, bytes] = {}


@pytest.fixture
def site(cluster: FakeCluster) -> Site:
    """Three servers, and group web on n1."""
    cluster.catalogue = all_types()
    if not _online:
        _online.update(cluster.online().records(KEYS.root))
        for key, value in cluster.records(KEYS.session("")).items():
            session = Session.from_bytes(value).model_copy(update={"features": (FEATURE,)})
            _online[key] = session.to_bytes()
    for key, value in _online.items():
        cluster.put(key, value)
    cluster.monkeypatch.setattr("clusterctl.web.api.live.GATHER_S", 0.0)
    return site_of(cluster.state, all_types())


@pytest.fixture
async def person(site: Site) -> AsyncIterator[Opener]:
    """Open a page as a new user."""
    async with AsyncExitStack() as clients:

        async def opened(url: str, role: Role = Role.ADMIN, **account: Any) -> Page:
            client = await clients.enter_async_context(client_of(site, role, **account))
            return Page(client, await client.get(url, follow_redirects=True))

        yield opened


@pytest.fixture
async def beside() -> AsyncIterator[Callable[[Any], None]]:
    """Run coroutines until the test ends."""
    tasks: list[asyncio.Task[Any]] = []
    yield lambda work: tasks.append(asyncio.create_task(work))
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
