"""The page Fleet, with other clusters that serve the real API on loopback."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from typing import Any

import pytest
from pydantic import ValidationError

from clusterctl.access.accounts import NewToken
from clusterctl.web.api.site import Site
from clusterctl.web.console import other_clusters
from clusterctl.web.console.other_clusters import OtherCluster, Report
from clusterctl.web.ports import listen
from specs.fleet import FleetCluster
from tests.support.api.given import accounts_of, login_url, served, site_of
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster, SteadyClock
from tests.support.console.chromium import Chromium, findings, screenshot
from tests.support.console.shop import Quorum, report
from tests.support.memory_store.state import MemoryState


@asynccontextmanager
async def other(
    shop: FakeCluster, name: str, quorum: Quorum | None = None
) -> AsyncIterator[tuple[FakeCluster, dict[str, Any]]]:
    """Yield a copy of the shop under another name, and its entry for `fleet`."""
    copy = replace(shop, state=MemoryState(SteadyClock()))
    for key, value in shop.records(KEYS.root).items():
        copy.put(key, value)
    link = site_of(copy.state, shop.catalogue, faults=quorum).connection
    site = Site(replace(link, settings=replace(link.settings, cluster=name)), shop.catalogue, "n1")
    token = await accounts_of(site).create_token(NewToken(name="fleet", role="viewer"))
    async with served(site, serve=["api"]) as url:
        yield copy, {"name": name, "urls": [url], "tokenFrom": {"file": shop.file(name, token)}}


def cluster_of(entry: dict[str, Any]) -> OtherCluster:
    return OtherCluster(FleetCluster.model_validate(entry), SteadyClock())


async def asked(cluster: OtherCluster) -> Report:
    await cluster._refresh()
    return cluster.report()


async def test_only_a_fresh_answer_of_the_right_cluster_counts(
    shop: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, seconds in (("HEAD_START_S", 0), ("ANSWER_S", 50), ("ASK_EVERY_S", 99)):
        monkeypatch.setattr(other_clusters, name, seconds)
    async with other(shop, "osaka") as (_, entry):
        with listen("127.0.0.1", 0) as frozen:
            urls = [f"http://127.0.0.1:{frozen.getsockname()[1]}", *entry["urls"]]
            assert (await asked(cluster_of(entry | {"urls": urls}))).url == urls[1]
        for wrong, text in (
            ({"name": "kobe"}, "belongs to cluster osaka"),
            ({"tokenFrom": {"file": shop.file("old", "expired")}}, "the token was rejected"),
            ({"tokenFrom": {"file": shop.file("two", "two\nlines")}}, "one line"),
            ({"tokenFrom": {"file": str(shop.directory / "none")}}, "cannot read"),
            (
                {"urls": [urls[1].replace("http", "https")], "caFile": shop.file("ca", "")},
                "as a CA",
            ),
        ):
            assert text in (await asked(cluster_of(entry | wrong))).errors[0]
        osaka = cluster_of(entry)
        assert (await asked(osaka)).state == "ok"
        with monkeypatch.context() as later:
            later.setattr(other_clusters, "FRESH_S", 0)
            assert osaka.report().state == "unknown"
        monkeypatch.setattr(other_clusters, "MAX_BYTES", 10)
        assert "larger than" in (await asked(osaka)).errors[0]
    dead = await asked(osaka)
    assert (dead.state, dead.status, dead.answered_wall) == ("lost", None, WALL)


@pytest.mark.parametrize(
    "url", ["http://osaka", "https://a:b@osaka", "https://osaka/x", "javascript://1", "https://"]
)
def test_a_spec_with_an_unfit_url_is_refused(url: str) -> None:
    with pytest.raises(ValidationError, match="urls"):
        FleetCluster.model_validate({"name": "osaka", "urls": [url], "tokenFrom": {"env": "T"}})


@pytest.mark.long
@pytest.mark.timeout(300)
async def test_clusters_that_break_come_first(shop: FakeCluster, chromium: Chromium) -> None:
    site, quorum = site_of(shop.state, shop.catalogue), Quorum()
    async with AsyncExitStack() as stack, AsyncExitStack() as dying:
        berlin, failing = await stack.enter_async_context(other(shop, "berlin"))
        _, split = await stack.enter_async_context(other(shop, "osaka", quorum))
        _, well = await stack.enter_async_context(other(shop, "austin"))
        _, dead = await dying.enter_async_context(other(shop, "shanghai"))
        url = await stack.enter_async_context(served(site, fleet=[failing, split, well, dead]))
        page = await chromium.open(await login_url(site, url))
        await page.goto(f"{url}/fleet")
        await page.get_by_text("5 of 5 clusters are healthy").wait_for()
        report(berlin, "failed", "web-server exited with status 1")
        quorum.is_lost = True
        await dying.aclose()
        for text in ("exited with status 1", "No quorum, or no contact", "Last response"):
            await page.get_by_text(text).wait_for()
        names = await page.locator("#live h2 a").all_inner_texts()
        assert names == ["shanghai", "osaka", "berlin", "austin", "demo"]
        details = page.get_by_role("link", name="Details of group/web")
        assert await details.get_attribute("href") == f"{failing['urls'][0]}/group/web"
        assert (shop.directory / "berlin").read_text() not in await page.content()
        assert await findings(page) == []
        await screenshot(page, "fleet")
