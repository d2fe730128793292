"""The event streams of live pages, read without a browser."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

import httpx2
import pytest

from clusterctl.access.roles import Role
from clusterctl.web.api.site import Site
from clusterctl.web.console.frame import allowance, live
from tests.support.api.given import app_of, client_of, site_of
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.console.shop import OPERATION, report


@asynccontextmanager
async def stream_of(
    site: Site, client: httpx2.AsyncClient, path: str = "/"
) -> AsyncIterator[asyncio.Queue[Any]]:
    """Yield what is sent. The line holds one message, and then blocks the sender."""
    headers = client.build_request("GET", path, headers={"accept": "text/event-stream"}).headers
    scope = {"type": "http", "method": "GET", "scheme": "http", "path": path, "query_string": b""}
    scope |= {"headers": [(name.lower(), value) for name, value in headers.raw]}
    scope |= {"client": ("127.0.0.1", 123)}  # a session is bound to the address of its login
    incoming, line = asyncio.Queue[Any](), asyncio.Queue[Any](1)
    task = asyncio.create_task(app_of(site)(scope, incoming.get, line.put))
    yield line
    incoming.put_nowait({"type": "http.disconnect"})
    await task


async def read_until(line: asyncio.Queue[Any], text: str) -> list[str]:
    """Return the versions of the page up to the first that has this text."""
    pages: list[str] = []
    while not pages or text not in pages[-1]:
        body = (await line.get()).get("body", b"").decode()
        if body.startswith("event: parts"):
            pages.append(json.loads(body.split("\n")[1].removeprefix("data: ")).get("live", ""))
    return pages


async def test_a_slow_browser_holds_up_nobody_and_skips_what_is_past(
    shop: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    site, rendered, block = site_of(shop.state, shop.catalogue), [], live.block
    monkeypatch.setattr(
        live, "block", lambda *given: rendered.append(given[2]["now"]) or block(*given)
    )
    async with (
        client_of(site) as client,
        stream_of(site, client) as slow,
        stream_of(site, client) as fast,
    ):
        await read_until(fast, "The cluster is healthy")
        for number in range(4):
            report(shop, "failed", f"try {number}")
            await read_until(fast, f"try {number}")
        assert len(await read_until(slow, "try 3")) <= 2
    assert len(rendered) == len(set(rendered)), "each view is rendered once for all"
    assert site.open_requests.total() == 0


async def test_streams_do_not_share_what_depends_on_rights(shop: FakeCluster) -> None:
    site = site_of(shop.state, shop.catalogue)
    for_all = client_of(site), client_of(site, Role.VIEWER)
    async with for_all[0] as admin, for_all[1] as viewer:
        for client in (admin, viewer):
            async with stream_of(site, client) as line:
                (page,) = await read_until(line, "The cluster is healthy")
            assert ("Move here" in page) == (client is admin)


async def test_an_object_that_goes_away_is_no_longer_shown(shop: FakeCluster) -> None:
    site = site_of(shop.state, shop.catalogue)
    async with (
        client_of(site) as client,
        stream_of(site, client, f"/operation/{OPERATION.id}") as line,
    ):
        await read_until(line, "alice")
        shop.remove(KEYS.operation(OPERATION.id))
        assert "alice" not in (await read_until(line, "there is no operation"))[-1]


async def test_an_account_that_has_used_its_processor_time_holds_up_nobody(
    shop: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(allowance, "BURST_S", 0)
    monkeypatch.setattr(allowance, "SHARE", 1e-9)
    site = site_of(shop.state, shop.catalogue)
    async with client_of(site) as busy, client_of(site) as other, stream_of(site, busy) as line:
        await read_until(line, "The cluster is healthy")
        report(shop, "failed", "news")
        assert [(await busy.get("/simulator")).status_code for _ in range(2)] == [200, 429]
        await site.live.until(lambda view: bool(view.health.attention), 50)
        assert "failed: news" in (await other.get("/")).text
        assert line.empty()


@pytest.mark.long
async def test_two_hundred_browsers_see_each_change(shop: FakeCluster) -> None:
    site = site_of(shop.state, shop.catalogue)
    async with client_of(site) as client, AsyncExitStack() as stack:
        lines = [await stack.enter_async_context(stream_of(site, client)) for _ in range(200)]
        for number in range(5):
            report(shop, "failed", f"try {number}")
            seen = await asyncio.gather(*(read_until(line, f"try {number}") for line in lines))
            assert len({pages[-1] for pages in seen}) == 1
