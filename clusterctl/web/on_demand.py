"""Loads the API and the console at their first request, and records when they were last used."""

import asyncio
import time
from collections.abc import Callable
from importlib import import_module
from typing import TYPE_CHECKING

from starlette.types import ASGIApp, Receive, Scope, Send

from clusterctl.client.connection import Connection, discover_types
from specs.listener import ListenerSpec

if TYPE_CHECKING:
    from clusterctl.web.api.site import Site


class ApiOnDemand:
    """Loads the API and console on first use.

    All ports share one `site`, which is None until then.
    """

    def __init__(self, connect: Callable[[], Connection], server: str) -> None:
        self._connect, self._server = connect, server
        self._loading = asyncio.Lock()
        self._open, self._used_at = 0, time.monotonic()
        self.site: Site | None = None

    @property
    def unused_s(self) -> float:
        return 0.0 if self._open else time.monotonic() - self._used_at

    def app(self, name: str, spec: ListenerSpec) -> ASGIApp:
        loaded: ASGIApp | None = None

        async def answer(scope: Scope, receive: Receive, send: Send) -> None:
            nonlocal loaded
            self._open += 1
            try:
                loaded = loaded or await self.load(name, spec)
                await loaded(scope, receive, send)
            finally:
                self._open, self._used_at = self._open - 1, time.monotonic()

        return answer

    async def loaded_site(self) -> "Site":
        self._used_at = time.monotonic()
        async with self._loading:
            if self.site is None:
                # In a thread, so that load balancers get their answers meanwhile.
                await asyncio.to_thread(import_module, "clusterctl.web.app")
                from clusterctl.web.api.site import Site

                self.site = Site(self._connect(), discover_types(), self._server)
        return self.site

    async def load(self, name: str, spec: ListenerSpec) -> ASGIApp:
        site = await self.loaded_site()
        from clusterctl.web.app import application

        async with self._loading:
            return await asyncio.to_thread(application, site, name, spec)
