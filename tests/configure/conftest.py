"""People who use the pages as a browser without scripts does, on a cluster in memory."""

import asyncio
import functools
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack
from html.parser import HTMLParser
from typing import Any

import pytest

from clusterctl.planning.apply import apply_plan
from clusterctl.planning.plan import Request, make_plan
from clusterctl.web.access.roles import Role
from clusterctl.web.api.site import Site
from reconciler.decide.records import Session
from reconciler.decide.records.maintenance import FEATURE
from reconciler.plugin import Registry
from specs.loading.load import Source, load
from tests.api.given import client_of, site_of
from tests.clusterctl.conftest import KEYS, FakeCluster, TestPdu, cluster
from tests.console.conftest import chromium

__all__ = ["chromium", "cluster"]

WEB = "/configure/edit/Group/web"
REVIEW = "/configure/review"
_online: dict[str, bytes] = {}


class Page(HTMLParser):
    """`words` is what a reader sees, and `buttons` has the form of each button by its text."""

    def __init__(self, client: Any, answer: Any) -> None:
        super().__init__()
        self.client, self.status, self.html = client, answer.status_code, answer.text
        self.url, self.words = answer.url.raw_path.decode(), ""
        self.buttons: dict[str, tuple[str, dict[str, list[str]], dict[str, str]]] = {}
        self.fields: dict[str, list[str]] = {}
        self._action, self._select, self._from, self._open = "", "", 0, {}
        self.feed(self.html)

    def handle_starttag(self, tag: str, attrs: Any) -> None:
        own = {name: value or "" for name, value in attrs}
        if tag == "form":
            self._action, self.fields = own.get("action", self.url), {}
        elif tag in ("input", "select") and (own.get("type") != "checkbox" or "checked" in own):
            self._select = own["name"]
            self.fields.setdefault(own["name"], []).append(own.get("value", ""))
        elif tag == "option" and "selected" in own:
            self.fields[self._select][-1] = own.get("value", "")
        elif tag in ("textarea", "button"):
            self._open, self._from = own, len(self.words)

    def handle_data(self, data: str) -> None:
        self.words += data

    def handle_endtag(self, tag: str) -> None:
        name, text = self._open.get("name", ""), self.words[self._from :]
        if tag == "textarea":
            self.fields.setdefault(name, []).append(text.removeprefix("\n"))
        elif tag == "button":
            self.buttons[text] = self._action, self.fields, {name: self._open.get("value", "")}

    async def go(self, url: str) -> "Page":
        return Page(self.client, await self.client.get(url, follow_redirects=True))

    async def post(self, url: str, data: dict[str, Any]) -> "Page":
        return Page(self.client, await self.client.post(url, data=data, follow_redirects=True))

    async def press(self, button: str, typed: dict[str, Any] | None = None) -> "Page":
        assert button in self.buttons, " ".join(self.words.split())
        action, fields, own = self.buttons[button]
        return await self.post(action, fields | own | (typed or {}))


Opener = Callable[..., Awaitable[Page]]


@functools.cache
def all_types() -> Registry:
    found = Registry.discover()
    fences = [*map(found.fence_model, found.names("fence")), TestPdu]
    monitors = list(map(found.monitor_model, found.names("monitor")))
    return Registry(resources=found.resource_types(), monitors=monitors, fences=fences)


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


async def text_of(site: Site, name: str = "Group/web") -> str:
    return (await site.connection.repository.read()).objects[name].text


async def revision(site: Site) -> int:
    return (await site.connection.repository.read()).revision


async def apply(site: Site, text: str, source: str = "cli", script: bytes = b"") -> None:
    given = load([Source("file", text.encode(), lambda _: script)], site.types)
    plan = await make_plan(site.connection, Request(given, source, force=True), site.types)
    await apply_plan(site.connection, plan, author="root")
