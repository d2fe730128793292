"""What others on the network, or on the console's host, can do to somebody's login."""

import socket
from typing import Any

import httpx2
import pytest

from clusterctl.access.accounts import NewUser
from clusterctl.access.roles import NotLoggedIn
from clusterctl.access.sessions import ticket_of
from clusterctl.api.app import application
from clusterctl.web.ports import listen, serve
from specs.listener import ListenerSpec
from tests.api.conftest import V1, World
from tests.api.given import PASSWORD, app_of, log_in, login_url
from tests.console.chromium import Chromium
from tests.console.conftest import chromium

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
