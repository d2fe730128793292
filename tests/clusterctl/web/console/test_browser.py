"""The console in Chromium, on a store in memory."""

import re
from datetime import UTC, datetime
from typing import Any

import pytest

from clusterctl.language import _, use_language
from clusterctl.web.api import visit
from reconciler.decide.records.maintenance import CLUSTER, Procedure
from tests.support.api.given import login_url, served, site_of
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster, SteadyClock
from tests.support.console.chromium import PHONE, Chromium, findings, link_is, screenshot
from tests.support.console.shop import MARKUP, PAGES, Quorum, report, trouble
from tests.support.ports import free_port

pytestmark = [pytest.mark.long, pytest.mark.timeout(400)]


async def is_grey(page: Any) -> bool:
    return "grayscale" in await page.locator("#live").evaluate("e => getComputedStyle(e).filter")


async def test_each_page_is_accessible_and_fits(shop: FakeCluster, chromium: Chromium) -> None:
    site, found, loaded = site_of(shop.state, shop.catalogue), [], []
    async with served(site) as url:
        page = await chromium.open(await login_url(site, url))
        page.on("request", lambda request: loaded.append(request.url))
        await link_is(page, "live")
        await screenshot(page, "calm")
        found += await findings(page)
        trouble(shop, MARKUP)
        await page.locator("#attention").get_by_text("<script>alert(1)").first.wait_for()
        assert "<script>" in await page.locator("#alarm").text_content()
        await screenshot(page, "trouble-phone", PHONE)
        for path in PAGES:
            await page.goto(url + path)
            await link_is(page, "live")
            assert await page.locator("body script").count() == 0
            found += await findings(page)
            await screenshot(page, "page-" + re.split(r"\W", path)[1])
    assert found == []
    assert all(address.startswith(url) for address in loaded)


async def test_a_move_by_keyboard_alone(shop: FakeCluster, chromium: Chromium) -> None:
    site = site_of(shop.state, shop.catalogue)
    async with served(site) as url:
        page = await chromium.open(await login_url(site, url))
        await link_is(page, "live")
        for key in ("Tab", "Enter", *["Tab"] * 5, *["ArrowDown"] * 3, "ArrowRight"):
            await page.keyboard.press(key)
        report(shop, "online", "a remark moves the row up")
        await page.locator("#attention").wait_for()
        move = page.locator('[id="web@n2"] a:focus')
        for key, focused in (("Enter", page.locator("#panel h2:focus")), ("Escape", move)) * 2:
            await page.keyboard.press(key)
            await focused.wait_for()
        await page.keyboard.press("Enter")
        await page.locator("#panel h2:focus").wait_for()
        assert await findings(page) == []
        await page.keyboard.press("Tab")
        plan = page.get_by_text("web stops on n1 and starts on n2.")
        for key, state in (("ArrowUp", "detached"), ("ArrowDown", "visible")):
            await page.keyboard.press(key)
            await plan.wait_for(state=state)
        for key in ("Tab", "Tab"):
            await page.keyboard.press(key)
        await page.keyboard.type("new kernel\n")
        await page.locator("#result").get_by_text("pending").wait_for()
        await page.goto(f"{url}/simulator")
        for fault, text in (("n1 crashes", "n1 → n2"), ("n2 crashes", "Service would be lost")):
            await page.get_by_label(fault).press("Space")
            await page.get_by_text(text).wait_for()
    assert [(o.to, o.why) for o in shop.operations() if o.is_open] == [("n2", "new kernel")]


async def test_what_is_not_live_is_grey_and_says_since_when(
    shop: FakeCluster, chromium: Chromium, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(visit, "RECHECK_S", 0)
    quorum = Quorum()
    site = site_of(shop.state, shop.catalogue, faults=quorum)
    async with served(site, port=free_port()) as url:
        page = await chromium.open(await login_url(site, url))
        await page.clock.set_system_time(datetime.fromtimestamp(WALL + 3600, UTC))
        await page.reload()
        await link_is(page, "live")
        assert "\n5 min\n" in await page.locator('[id="web@n1"]').inner_text()
        assert not await is_grey(page)
        quorum.is_lost = True
        await link_is(page, "stale")
        await page.reload()
        await says_it_is_old(page, "since 2027-01-15 08:00:00 UTC")
        assert await findings(page) == []
        quorum.is_lost = False
        await link_is(page, "live")
    await link_is(page, "lost")
    await says_it_is_old(page, "No contact with n1 since 2027-01-15 08:00:00 UTC")
    await screenshot(page, "lost")
    async with served(site, port=int(url.rpartition(":")[2])):
        await link_is(page, "live")
        for key in shop.records(site.vault.key("sessions", "")):
            shop.remove(key)
        await link_is(page, "ended")
        await says_it_is_old(page, "Your session has ended")


@pytest.mark.parametrize(
    ("kind", "state", "step", "switches"),
    [
        ("cluster shutdown", "running", "stop", False),
        ("cluster shutdown", "halted", "power", False),
        ("cluster shutdown", "halted", "stop", True),
        ("cluster shutdown", "done", "power", True),
        ("server reboot", "running", "power", True),
    ],
)
async def test_a_page_leaves_its_lost_server_unless_all_servers_go_down(
    shop, chromium, monkeypatch, kind, state, step, switches
):
    site, others = site_of(shop.state, shop.catalogue), {}
    monkeypatch.setattr(visit.Visit, "other_consoles", lambda *_: others)
    procedure = Procedure(id="1", kind=kind, state=state, step=step, servers=("n1",))
    async with served(site_of(shop.state, shop.catalogue), "127.0.0.2") as other:
        async with served(site, port=free_port()) as url:
            others.update(n1=url, n2=other)
            page = await chromium.open(await login_url(site, url))
            await link_is(page, "live")
            shop.put(KEYS.procedure(CLUSTER), procedure)
            report(shop, "failed", "a later change")
            await page.locator("#alarm", has_text="a later change").wait_for(state="attached")
        if not switches:
            await page.get_by_role("button", name="Switch to another server").wait_for()
            # A page that has begun to switch searches no more.
            await page.wait_for_event("request", lambda one: one.url == f"{other}/login/ready")
            async with served(site, port=int(url.rpartition(":")[2])):
                await link_is(page, "live")
                assert page.url.startswith(url)
                shop.remove(KEYS.procedure(CLUSTER))
                report(shop, "online")
                await page.get_by_role("heading", name="The cluster is healthy").wait_for()
        await page.wait_for_url(f"{other}/**")
        await link_is(page, "live")


async def test_a_page_without_its_script_turns_grey(shop: FakeCluster, chromium: Chromium) -> None:
    from playwright.async_api import expect

    site = site_of(shop.state, shop.catalogue)
    async with served(site) as url:
        page = await chromium.open("about:blank")
        await page.route("**/live.js*", lambda route: route.abort())
        await page.goto(await login_url(site, url))
        await expect(page.locator("main")).to_have_css("filter", "grayscale(1)")


async def says_it_is_old(page: Any, text: str) -> None:
    shown = await page.locator("main").inner_text()
    assert text in shown
    assert not re.search("The cluster is healthy|Move here|Pause", shown)
    assert await is_grey(page)


async def test_beats_that_come_ever_later_are_not_live(
    shop: FakeCluster, chromium: Chromium
) -> None:
    class Lagging(SteadyClock):
        """Stamps beats as if the line carried only 0.55 s of them in each second."""

        def now(self) -> float:
            return super().now() * 0.55

    site = site_of(shop.state, shop.catalogue, clock=Lagging())
    async with served(site) as url:
        page = await chromium.open(await login_url(site, url))
        await link_is(page, "live")
        await link_is(page, "lost")
        assert "out of date" in await page.locator("#lost").text_content()


async def test_three_languages_and_a_chosen_theme(shop: FakeCluster, chromium: Chromium) -> None:
    site, headings = site_of(shop.state, shop.catalogue), set()
    async with served(site) as url:
        page = await chromium.open(await login_url(site, url), locale="ja-JP")
        for tag, following in (("ja", "zh-Hans"), ("zh-Hans", "en"), ("en", "en")):
            await page.locator(f"html[lang={tag}] body[data-link=live]").wait_for()
            for phase, text in (
                ("failed", "The cluster is in a critical state"),
                ("online", "The cluster is healthy"),
            ):
                report(shop, phase)
                with use_language(tag):
                    await page.get_by_role("heading", name=_(text)).wait_for()
            headings.add(await page.locator("h1").inner_text())
            await page.locator(".account summary").click()
            assert await findings(page) == []
            await page.locator("select[name=language]").select_option(following)
            await page.locator("select[name=theme]").select_option("dark")
            await page.locator(".account button").first.click()
        await page.locator("html[data-theme=dark]").wait_for()
    assert len(headings) == 3
