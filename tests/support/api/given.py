"""A site on a store in memory, and clients that are logged in to it."""

import asyncio
import itertools
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import httpx2
from argon2 import PasswordHasher

from clusterctl.access import accounts
from clusterctl.access.accounts import Accounts, NewUser
from clusterctl.access.audit import Auditor
from clusterctl.access.roles import Caller, Method, Role
from clusterctl.client.connection import Connection
from clusterctl.client.settings import Settings
from clusterctl.web.api.site import Site
from clusterctl.web.app import application
from clusterctl.web.ports import listen, serve
from specs.listener import ListenerSpec
from tests.support.cli.fixtures import KEYS, SteadyClock
from tests.support.cli.fixtures import types as default_types
from tests.support.memory_store import MemoryStore
from tests.support.memory_store.state import MemoryState

PASSWORD = "correct horse battery"
_numbers = itertools.count(1)
accounts.HASHER = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)


def site_of(
    state: MemoryState,
    types: Any = None,
    server: str = "n1",
    *,
    clock: Any = None,
    faults: Any = None,
    timeout_s: float = 30.0,
) -> Site:
    clock = clock or SteadyClock()
    store = MemoryStore(state, clock, faults, servers=("n1", "n2", "n3"))
    connection = Connection(store, KEYS, Settings("demo", (), None, timeout_s), clock)
    return Site(connection, types or default_types(), server)


def accounts_of(site: Site) -> Accounts:
    root = Caller("root@n1", Role.ADMIN, (), Method.COMMAND)
    return Accounts(Auditor(site.vault, root, "local", site.server))


def app_of(site: Site, **listener: Any) -> Any:
    return application(
        site, "main", ListenerSpec.model_validate({"serve": ["console"], **listener})
    )


async def log_in(client: httpx2.AsyncClient, name: str, password: str = PASSWORD) -> int:
    answer = await client.post("/api/v1/login", json={"name": name, "password": password})
    client.headers["X-CSRF-Token"] = answer.json().get("csrf", "")
    return answer.status_code


@asynccontextmanager
async def client_of(
    site: Site,
    role: Role | None = Role.ADMIN,
    groups: tuple[str, ...] = (),
    name: str = "",
    **listener: Any,
) -> AsyncIterator[httpx2.AsyncClient]:
    """Yield a client that is logged in as a new user with PASSWORD; without a role, a stranger."""
    transport = httpx2.ASGITransport(app_of(site, **listener))
    async with httpx2.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
        if role is not None:
            name = name or f"{role}{next(_numbers)}"
            user = NewUser(name=name, role=role, groups=groups, password=PASSWORD)
            await accounts_of(site).add_user(user)
            assert await log_in(client, name) == 200
        try:
            yield client
        finally:
            await site.live.close()


@asynccontextmanager
async def served(site: Site, address: str = "127.0.0.1", **listener: Any) -> AsyncIterator[str]:
    """Yield the URL of a real port. At the end it goes away as if its server had died."""
    listening = listen(address, listener.pop("port", 0))
    number = listening.getsockname()[1]
    port = await serve(app_of(site, port=number, **listener), listening)
    try:
        yield f"http://{address}:{number}"
    finally:
        port.server.close()
        for connection in tuple(port.state.connections):
            connection.transport.abort()
        await asyncio.gather(asyncio.sleep(0), *port.state.tasks)
        await site.live.close()


async def login_url(site: Site, url: str, role: Role = Role.ADMIN) -> str:
    return f"{url}/login/link?code={await site.sessions.new_link('root@n1', role)}"
