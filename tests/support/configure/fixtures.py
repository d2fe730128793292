"""People who use the pages as a browser without scripts does, on a cluster in memory."""

import functools
from collections.abc import Awaitable, Callable
from html.parser import HTMLParser
from typing import Any

from clusterctl.planning.apply import apply_plan
from clusterctl.planning.plan import Request, make_plan
from clusterctl.web.api.site import Site
from reconciler.plugin import Registry
from specs.loading.load import Source, load
from tests.support.cli.fixtures import TestPdu

WEB = "/configure/edit/Group/web"
REVIEW = "/configure/review"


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


async def text_of(site: Site, name: str = "Group/web") -> str:
    return (await site.connection.repository.read()).objects[name].text


async def revision(site: Site) -> int:
    return (await site.connection.repository.read()).revision


async def apply(site: Site, text: str, source: str = "cli", script: bytes = b"") -> None:
    given = load([Source("file", text.encode(), lambda _: script)], site.types)
    plan = await make_plan(site.connection, Request(given, source, force=True), site.types)
    await apply_plan(site.connection, plan, author="root")
