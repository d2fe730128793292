"""Serves the Unix socket and the port of each Listener, and reports ports that cannot be opened."""

import asyncio
import os
import re
import resource
import socket
import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from starlette.applications import Starlette
from starlette.responses import Response
from starlette.routing import Match, Route
from starlette.types import ASGIApp, Receive, Scope, Send

from clusterctl.client.connection import Connection
from clusterctl.sidecar import (
    AgentLink,
    admin_files,
    connection_of,
    inherited_sockets,
    start_anew,
    wait,
)
from clusterctl.web import handover
from clusterctl.web.events import EventsEndpoint
from clusterctl.web.groups import GroupsEndpoint
from clusterctl.web.metrics import MetricsEndpoint
from clusterctl.web.on_demand import ApiOnDemand
from clusterctl.web.ports import MAX_CONNECTIONS, Port, listen, serve
from reconciler.decide.records.notices import ListenerStatus
from specs.listener import ListenerSpec

_GROUP_PATH = re.compile("/groups/[^/]+")
DRAIN_S = 0.2
LOOK_S = 5.0
UNUSED_S = 600.0
"""Idle time of the API and the console after which the process frees their memory."""


class Endpoint(Protocol):
    """A set of HTTP routes that a Listener can enable in its `serve` field."""

    def routes(self, listener: str, spec: ListenerSpec, /) -> list[Route]: ...


@dataclass(frozen=True, slots=True)
class _Binding:
    """The settings of a port that require reopening it when they change.

    `stamps` is used to detect renewed certificates.
    """

    spec: ListenerSpec
    server: str
    address: str
    files: tuple[Path, ...]
    stamps: tuple[int, ...]

    @property
    def url(self) -> str:
        return self.spec.url_of(self.server, self.address)


class WebService:
    """Opens, reopens and closes the ports of all Listeners on this server."""

    def __init__(self, link: AgentLink, connection: Connection) -> None:
        self._link = link
        self._groups = GroupsEndpoint(link)
        self._endpoints: Mapping[str, Endpoint] = {
            "metrics": MetricsEndpoint(link, connection),
            "groups": self._groups,
            "events": EventsEndpoint(link, connection),
        }
        config = link.setup.config
        self._api = ApiOnDemand(lambda: connection_of(config, as_admin=True), config.server)
        self._ports: dict[str, Port] = {}
        self._bindings: dict[str, _Binding] = {}
        self._status: dict[str, ListenerStatus] = {}
        self._inherited = {one.getsockname()[:2]: one for one in inherited_sockets()}
        self._has_taken_over = False
        link.linger = self._linger

    async def run(self) -> None:
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 16 * MAX_CONNECTIONS), most))
        local: list[Port] = []
        if (fd := self._link.setup.api_socket) is not None:
            app = self._api.app("", ListenerSpec(serve=("api",)))
            local.append(await serve(app, socket.socket(fileno=os.dup(fd))))
        try:
            while not self._link.is_gone:
                await self._take_over()
                await self._follow_specs()
                while self._inherited:
                    self._inherited.popitem()[1].close()
                await wait(self._link.changed, LOOK_S)
                if not self._link.is_gone and not any(port.state.connections for port in local):
                    self._rest()
            await asyncio.Event().wait()  # `_linger` ends the process
        finally:
            for port in (*local, *self._ports.values()):
                port.close()

    async def _take_over(self) -> None:
        if self._link.setup.listeners and not self._has_taken_over:
            self._has_taken_over = True
            directory = self._link.setup.config.run_directory
            ports, grants = await asyncio.to_thread(handover.take, directory)
            self._inherited |= {one.getsockname()[:2]: one for one in ports}
            self._groups.inherit(grants)

    async def _linger(self) -> None:
        """After the agent has exited, keep answering the health checks of load balancers.

        Stop when the next HTTP process takes over, or when the last `Grant` expires.
        """
        if not (grants := self._groups.grants()):
            return
        ports = [one.fileno() for port in self._ports.values() for one in port.server.sockets]
        with suppress(OSError):  # includes the timeout
            async with asyncio.timeout_at(max(grant.until for grant in grants.values())):
                await handover.offer(self._link.setup.config.run_directory, ports, grants)
        for port in self._ports.values():
            port.server.close()
        await asyncio.sleep(DRAIN_S)

    def _only_groups_without_agent(self, app: ASGIApp) -> ASGIApp:
        """Wrap the application so that it serves only group checks after the agent exits.

        The agent may have exited for an upgrade. The API and the console would then load a mix of
        old and new code.
        """

        async def answer(scope: Scope, receive: Receive, send: Send) -> None:
            is_served = not self._link.is_gone or _GROUP_PATH.fullmatch(scope.get("path", ""))
            await (app if is_served else Response(status_code=503))(scope, receive, send)

        return answer

    def _rest(self) -> None:
        """Free memory when this process is idle.

        Exit if there is no Listener. Otherwise restart, if that unloads an API that is no longer
        used.
        """
        ports, is_loaded = self._ports.values(), self._api.site is not None
        if self._api.unused_s < (UNUSED_S if is_loaded else LOOK_S):
            return
        if not self._link.setup.listeners:
            self._link.tell("done")
        elif is_loaded and not any(port.state.tasks for port in ports):
            start_anew([one.fileno() for port in ports for one in port.server.sockets])

    async def _follow_specs(self) -> None:
        wanted = self._link.setup.listeners
        for name in tuple(self._ports):
            if wanted.get(name) != self._bindings[name].spec:
                self._ports.pop(name).close()
        self._status = {name: said for name, said in self._status.items() if name in wanted}
        read_only = admin_files(self._link.setup.config) is None
        were_open = bool(self._inherited)
        for name, spec in wanted.items():
            try:
                status = ListenerStatus(url=await self._open(name, spec), read_only=read_only)
            except OSError as error:
                status = ListenerStatus(error=str(error))
            if status == self._status.get(name):
                continue
            self._status[name] = status
            self._link.tell("listening", name=name, status=status.model_dump(by_alias=True))
            if status.error:
                self._link.emit("listener_failed", listener=name, reason=status.error)
            elif status.url and not were_open:
                self._link.emit("listener_opened", listener=name, url=status.url)

    def _binding(self, spec: ListenerSpec) -> _Binding | None:
        """Return the settings of the Listener's port on this server.

        Return None if this server, such as a witness, is not in the Listener's network.
        """
        config, address = self._link.setup.config, "127.0.0.1"
        files: tuple[Path, ...] = ()
        if spec.network is not None:
            server = self._link.setup.servers.get(config.server)
            if server is None or spec.network not in server.addresses:
                return None
            address = server.addresses[spec.network]
            files = (config.pki_directory / "server.crt", config.pki_directory / "server.key")
        if spec.certificate is not None:
            files = (Path(spec.certificate.file), Path(spec.certificate.key_file))
        if spec.login.client_ca_file is not None:
            files += (Path(spec.login.client_ca_file),)
        stamps = tuple(file.stat().st_mtime_ns for file in files)
        return _Binding(spec, config.server, address, files, stamps)

    async def _open(self, name: str, spec: ListenerSpec) -> str:
        """Open the port unless it is open, and return its URL. Raises `OSError`."""
        binding = self._binding(spec)
        if name in self._ports and self._bindings[name] == binding:
            return self._bindings[name].url
        # First, so that a half-renewed certificate leaves the old port open.
        context = _tls(*binding.files) if binding and binding.files else None
        if name in self._ports:
            self._ports.pop(name).close()
        if binding is None:
            return ""
        parts = (self._endpoints[part] for part in spec.serve if part in self._endpoints)
        routes = [route for part in parts for route in part.routes(name, spec)]
        app: ASGIApp = Starlette(routes=routes)
        if spec.serves_api:
            app = _either(routes, app, self._api.app(name, spec))
        app = self._only_groups_without_agent(app)
        place = (binding.address, spec.port)
        listening = self._inherited.pop(place, None) or listen(*place)
        self._ports[name], self._bindings[name] = await serve(app, listening, context), binding
        return binding.url


def _either(routes: list[Route], theirs: ASGIApp, others: ASGIApp) -> ASGIApp:
    """Return an application that sends requests matching `routes` to `theirs`.

    All other requests go to `others`. The method counts too: POST /events is for monitors, while
    GET /events is a console page.
    """

    async def answer(scope: Scope, receive: Receive, send: Send) -> None:
        fits = any(route.matches(scope)[0] is Match.FULL for route in routes)
        await (theirs if fits else others)(scope, receive, send)

    return answer


def _tls(certificate: Path, key: Path, client_ca: Path | None = None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    try:
        context.load_cert_chain(certificate, key, password="")
    except ssl.SSLError:
        raise OSError(f"{certificate} and {key} are not a matching certificate and key") from None
    if client_ca is not None:
        context.verify_mode = ssl.CERT_OPTIONAL
        try:
            context.load_verify_locations(client_ca)
        except ssl.SSLError:
            raise OSError(f"{client_ca} contains no certificate") from None
    return context
