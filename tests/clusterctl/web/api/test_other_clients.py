"""What others on the network, or on the console's host, can do to somebody's login."""

import re
import socket
from typing import Any

import httpx2
import pytest

from clusterctl.access.accounts import NewUser
from clusterctl.access.passes import PASS_S
from clusterctl.access.roles import NotLoggedIn
from clusterctl.access.sessions import csrf_of, ticket_of
from clusterctl.web.app import application
from clusterctl.web.ports import listen, serve
from specs.listener import ListenerSpec
from tests.clusterctl.web.api.fixtures import V1, World
from tests.support.api.given import PASSWORD, app_of, log_in, login_url, served
from tests.support.console.chromium import Chromium, link_is
from tests.support.console.fixtures import chromium

__all__ = ["chromium"]


async def client_at(world: World, host: int, **listener: Any) -> httpx2.AsyncClient:
    app = app_of(world.site, **listener)
    transport = httpx2.ASGITransport(app, client=(f"192.0.2.{host}", 1))
    client = httpx2.AsyncClient(transport=transport, base_url="http://127.0.0.1")
    return await world.stack.enter_async_context(client)


@pytest.fixture
async def ann(world: World) -> None:
    await world.accounts.add_user(NewUser(name="ann", password=PASSWORD))


async def guess_from(world: World, *hosts: int) -> None:
    for host in hosts:
        client = await client_at(world, host)
        while await log_in(client, "ann", "guess") == 401:
            continue


@pytest.mark.usefixtures("ann")
async def test_a_cookie_and_its_ticket_work_at_no_other_address(world: World) -> None:
    own, other = await client_at(world, 1), await client_at(world, 2)
    await log_in(own, "ann")
    other.cookies = own.cookies
    assert [(await one.get(f"{V1}/me")).status_code for one in (own, other)] == [200, 401]
    with pytest.raises(NotLoggedIn):
        await world.site.sessions.hand_over(ticket_of(*own.cookies.values()), "192.0.2.2")
    roaming = await client_at(world, 1, login={"anyAddress": True})
    await log_in(roaming, "ann")
    other.cookies = roaming.cookies
    assert (await other.get(f"{V1}/me")).is_success


@pytest.mark.usefixtures("ann")
async def test_guessing_elsewhere_locks_out_no_known_address(world: World) -> None:
    assert await log_in(await client_at(world, 1), "ann") == 200
    await guess_from(world, *range(10, 20))
    assert [await log_in(await client_at(world, host), "ann") for host in (2, 1)] == [429, 200]
    known = await client_at(world, 1)
    assert [await log_in(known, "ann", "guess") for _ in range(6)] == [401] * 5 + [429]


@pytest.mark.usefixtures("ann")
async def test_guessing_behind_the_same_proxy_locks_out_no_known_browser(world: World) -> None:
    own, new = await client_at(world, 1), await client_at(world, 1)

    async def send(client: httpx2.AsyncClient, password: str = PASSWORD) -> int:
        return (await client.post("/login", data={"name": "ann", "password": password})).status_code

    assert await send(own) == 303
    await guess_from(world, 1, *range(10, 20))
    new.cookies = dict.fromkeys(own.cookies, "0" * 32)
    assert [await send(new), await send(own)] == [429, 303]
    assert [await send(own, "guess") for _ in range(6)] == [401] * 5 + [429]


@pytest.mark.long
async def test_other_local_ports_get_no_cookie(world: World, chromium: Chromium) -> None:
    listening: socket.socket = listen("127.0.0.1", 0)
    number = listening.getsockname()[1]
    spec = ListenerSpec(port=number, serve=("console",))
    port = await serve(application(world.site, "", spec), listening)
    try:
        page = await chromium.open(await login_url(world.site, f"http://127.0.0.1:{number}"))
        assert "root@n1" in await page.inner_text("header")
        assert await page.context.cookies(page.url)
        assert not await page.context.cookies(["http://127.0.0.1:8080", "http://localhost:8080"])
        await page.close()
    finally:
        port.server.close()
        for connection in tuple(port.state.connections):
            connection.transport.abort()
        await world.site.live.close()


PAGE = {"Accept": "text/html"}


def key_on(page: str) -> str:
    return str(re.findall(r'data-key="([0-9a-f]{32})"', page)[0])


async def test_a_logged_address_is_soon_no_session(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    browser, clock = await client_at(world, 1), world.site.connection.clock
    now = int(clock.wall())
    monkeypatch.setattr(type(clock), "wall", lambda _: now)
    logged = (await browser.get(await login_url(world.site, ""), headers=PAGE)).headers["location"]
    header = {"X-Session-Key": key_on((await browser.get(logged)).text)}
    made, now = now, now + PASS_S + 1
    for address in (logged, logged.replace(str(made), str(now)), logged.replace(f"{made}_", "")):
        assert (await browser.get(f"/session-pass{address[1:]}")).status_code != 200
        assert header["X-Session-Key"] not in (await browser.get(address, headers=PAGE)).text
    fresh = (await browser.get("/session-pass", headers=header)).text
    assert (await browser.get(f"{V1}/me?session-key={fresh}")).status_code == 200


@pytest.mark.usefixtures("ann")
async def test_a_handover_keeps_the_session_through_a_public_redirect(world: World) -> None:
    browser, other = await client_at(world, 1), await client_at(world, 1)
    await log_in(other, "ann")
    form = {"ticket": ticket_of(*other.cookies.values()), "next": "/login/preferences?next=/groups"}
    page = await browser.post("/handover", data=form, headers=PAGE, follow_redirects=True)
    assert (page.status_code, page.url.path) == (200, "/groups")


@pytest.mark.usefixtures("ann")
@pytest.mark.parametrize("way", ["password", "link", "handover"])
async def test_a_browsers_cookie_alone_is_no_session(world: World, way: str) -> None:
    browser, other = await client_at(world, 1), await client_at(world, 1)  # as behind a proxy
    if way == "link":
        image = {"Accept": "image/*", "User-Agent": "Mozilla/5.0"}
        answer = await browser.get(await login_url(world.site, ""), headers=image)
    elif way == "password":
        form = {"name": "ann", "password": PASSWORD}
        answer = await browser.post("/login", data=form, headers=PAGE)
    else:
        await log_in(other, "ann")
        form = {"ticket": ticket_of(*other.cookies.values())}
        answer = await browser.post("/handover", data=form, headers=PAGE)
    other.cookies = browser.cookies
    cookie = other.cookies[f"session-demo-{ListenerSpec().port}"]
    key = key_on((await browser.get(answer.headers["location"])).text)
    assert key not in answer.headers["location"]
    for path in ("/", "/settings", f"{V1}/me", f"{V1}/me?session-key={'0' * 32}"):
        refused = await other.get(path, headers=PAGE)
        assert (refused.status_code, key in refused.text) == (401, False)
    guessed = {"X-CSRF-Token": csrf_of(cookie)}
    assert (await other.post(f"{V1}/logout", headers=guessed)).status_code == 401
    assert (await other.post("/handover", data={"ticket": ticket_of(cookie)})).status_code == 401
    assert (await browser.get(answer.headers["location"])).status_code == 200
    other.cookies.clear()
    assert (await other.get(f"{V1}/me?session-key={key}")).status_code == 401


async def test_the_key_is_sent_to_no_other_site(world: World) -> None:
    browser = await client_at(world, 1)
    address = f"/login?session-key={'0' * 32}"
    answer = await browser.get(await login_url(world.site, ""), headers=PAGE)
    assert answer.headers["referrer-policy"] == "strict-origin-when-cross-origin"
    local = application(world.site, "", ListenerSpec(serve=("console",)))
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(local)) as client:
        away = await client.get(f"http://127.0.0.1{address}", headers={"User-Agent": "Chrome/"})
    assert "session-key" not in away.headers["location"]


@pytest.mark.long
@pytest.mark.parametrize("scripts", [True, False])
async def test_a_browser_keeps_the_key_from_page_to_page(
    world: World, chromium: Chromium, scripts: bool
) -> None:
    async with served(world.site) as url:
        page = await chromium.open(await login_url(world.site, url), java_script_enabled=scripts)
        (cookie,) = await page.context.cookies(["http://127.0.0.1:8080"])
        async with httpx2.AsyncClient(cookies={cookie["name"]: cookie["value"]}) as other:
            assert (await other.get(f"{url}{V1}/me")).status_code == 401
        if not scripts:
            await page.wait_for_url(re.compile(r"session-key=[0-9a-f]{32}$"))
        key, sent = key_on(await page.content()), []
        page.context.on("request", lambda request: sent.append(request.url))
        for name in ("Groups", "Events"):
            await page.get_by_role("link", name=name, exact=True).click()
            await page.get_by_role("heading", name=name, exact=True).wait_for()
        if scripts:
            page = await page.context.new_page()
            await page.goto(f"{url}/groups?q=web")
            await link_is(page, "live")
            assert page.url == f"{url}/groups?q=web"
        await page.locator(".account summary").click()
        await page.get_by_role("button", name="Log out").click()
        await page.wait_for_url(f"{url}/login")
        assert not await page.context.cookies()
        assert any(key in address for address in sent) != scripts
        await page.context.close()
