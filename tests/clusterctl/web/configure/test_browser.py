"""The pages in Chromium, on a cluster in memory."""

import asyncio
from typing import Any

import pytest

from clusterctl.access.accounts import NewUser
from clusterctl.access.roles import Role
from clusterctl.web.api.site import Site
from tests.clusterctl.web.configure.browser_setup import field, press, sees, settled
from tests.clusterctl.web.configure.pages_setup import MARKUP
from tests.support.api.given import PASSWORD, accounts_of, login_url, served
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.cli.screens_setup import agent
from tests.support.configure.fixtures import WEB, apply, revision, text_of
from tests.support.console.chromium import Chromium, findings, screenshot
from tests.support.sync.fixtures import group

pytestmark = [pytest.mark.long, pytest.mark.timeout(400)]


async def log_in(page: Any) -> None:
    await page.locator("[name=name]").fill("alice")
    await page.locator("[name=password]").fill(PASSWORD)
    await press(page, "Log in")
    await page.locator("#editor").wait_for()
    await page.wait_for_load_state()


@pytest.fixture(autouse=True)
async def agents(site: Site, cluster: FakeCluster, beside: Any) -> None:
    for name in ("n1", "n2", "n3"):
        beside(agent(cluster, name))


async def test_nothing_typed_is_lost(chromium: Chromium, site: Site, cluster: FakeCluster) -> None:
    await accounts_of(site).add_user(NewUser(name="alice", role=Role.ADMIN, password=PASSWORD))
    before, let_through = await text_of(site), asyncio.Event()

    async def slowly(route: Any) -> None:
        await let_through.wait()
        await route.continue_()

    async with served(site) as url:
        page = await chromium.open(url + WEB)
        await page.route("**/choices*", lambda route: route.abort(), times=1)
        await log_in(page)
        await sees(page, "found on n1, n2, n3")
        await page.locator("#text").fill(f"{before}  activationRetries: 1 # {MARKUP}\n")
        retries = field(page, "spec.activationRetries")
        await retries.fill("2")
        await page.route(f"{url}{WEB}*", slowly)
        async with page.expect_request(f"{url}{WEB}*"):
            await retries.blur()
        await field(page, "spec.servers", 2).fill("n3")
        let_through.set()
        await settled(page)
        assert await field(page, "spec.servers", 2).input_value() == "n3"

        await page.context.set_offline(True)
        await press(page, "Save and review")
        await sees(page, "The server did not confirm the request")
        for key in cluster.records(KEYS.access("sessions", "")):
            cluster.remove(key)
        await page.context.set_offline(False)
        await press(page, "Save and review")
        await press(page, "Log in and continue")
        await log_in(page)
        await sees(page, "Your unsaved input was restored")
        await press(page, "Save and review")
        await page.get_by_role("button", name="Apply").dblclick()
        await sees(page, "This is the current revision")
        assert "typed" not in await page.evaluate("JSON.stringify(sessionStorage)")
        assert await revision(site) == 2

        await apply(site, group("shop"))
        for button in ("Objects", "Remove group/shop", "Review the draft", "Apply"):
            await press(page, button)
        await page.get_by_label("Your password").fill(PASSWORD)
        await press(page, "Confirm")
        await sees(page, "- group/shop")
    wanted = f"{before.replace('n2', 'n2, n3')}  activationRetries: 2 # {MARKUP}\n"
    assert await text_of(site) == wanted


async def test_axe_finds_nothing(chromium: Chromium, site: Site) -> None:
    found = []

    async def look(name: str) -> None:
        found.extend(await findings(page))
        await screenshot(page, f"configure-{name}")

    async with served(site) as url:
        page = await chromium.open(await login_url(site, url))
        await page.wait_for_url(f"{url}/")
        await page.goto(url + WEB)
        await field(page, "spec.servers", 1).fill("n33")
        await sees(page, "did you mean 'n3'?")
        await look("editor")
        await field(page, "spec.servers", 1).fill("n3")
        await apply(site, await text_of(site) + "  activationRetries: 2\n")
        await press(page, "Save and review")
        await look("conflict")
        await press(page, "Keep both changes")
        await look("review")
        for name, path in {
            "objects": "",
            "new": "/new?topic=resource/script",
            "paste": "/paste",
            "history": "/history",
            "revision": "/history/2",
            "rollback": "/history/1/rollback",
        }.items():
            await page.goto(f"{url}/configure{path}")
            await look(name)
    assert found == []
