"""Keeps the port of each Listener open, and reports where that fails."""

import asyncio
import resource
import socket
import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import uvicorn
from starlette.applications import Starlette
from starlette.routing import Route
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from clusterctl.connection import Connection
from clusterctl.sidecar import AgentLink, wait
from clusterctl.web.events import EventsEndpoint
from clusterctl.web.groups import GroupsEndpoint
from clusterctl.web.metrics import MetricsEndpoint
from reconciler.decide.records.notices import ListenerStatus
from reconciler.ports.store import Put, StoreError, Transaction
from specs.listener import ListenerSpec

LOOK_S = 5.0
REQUEST_S = 10.0
"""Time for the TLS handshake, and for the head of each request."""
MOST_CONNECTIONS = 1000


class Endpoint(Protocol):
    """One entry of a Listener's `serve`."""

    def routes(self, listener: str, spec: ListenerSpec, /) -> list[Route]: ...


@dataclass(frozen=True, slots=True)
class _Binding:
    """All that makes a port be opened anew when it changes; `stamps` for renewed certificates."""

    spec: ListenerSpec
    address: str
    files: tuple[Path, ...]
    stamps: tuple[int, ...]

    @property
    def url(self) -> str:
        host = f"[{self.address}]" if ":" in self.address else self.address
        return f"{'https' if self.files else 'http'}://{host}:{self.spec.port}"


@dataclass(frozen=True, slots=True)
class _Port:
    binding: _Binding
    server: asyncio.Server
    state: ServerState

    def close(self) -> None:
        self.server.close()
        for connection in tuple(self.state.connections):
            connection.shutdown()


class _Impatient(H11Protocol):
    """Drops a client that never completes a request, for which uvicorn would wait for ever."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._deadline = self.loop.call_later(REQUEST_S, self._check, None)

    def connection_lost(self, exc: Exception | None) -> None:
        self._deadline.cancel()
        super().connection_lost(exc)

    def _check(self, request: object) -> None:
        if self.cycle is request and (self.cycle is None or self.cycle.response_complete):
            self.transport.abort()
        else:
            self._deadline = self.loop.call_later(REQUEST_S, self._check, self.cycle)


class WebService:
    """All Listeners on one server."""

    def __init__(self, link: AgentLink, connection: Connection) -> None:
        self._link, self._connection = link, connection
        self._endpoints: Mapping[str, Endpoint] = {
            "metrics": MetricsEndpoint(link, connection),
            "groups": GroupsEndpoint(link),
            "events": EventsEndpoint(link, connection),
        }
        self._ports: dict[str, _Port] = {}
        self._status: dict[str, ListenerStatus] = {}
        self._unsaved: set[str] = set()

    async def run(self) -> None:
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 16 * MOST_CONNECTIONS), most))
        try:
            while True:
                await self._follow_specs()
                await self._save()
                await wait(self._link.changed, LOOK_S)
        finally:
            for port in self._ports.values():
                port.close()

    async def _follow_specs(self) -> None:
        wanted = self._link.setup.listeners
        for name, port in tuple(self._ports.items()):
            if wanted.get(name) != port.binding.spec:
                self._ports.pop(name).close()
        self._status = {name: said for name, said in self._status.items() if name in wanted}
        for name, spec in wanted.items():
            try:
                status = ListenerStatus(url=await self._open(name, spec))
            except OSError as error:
                status = ListenerStatus(error=str(error))
            if status == self._status.get(name):
                continue
            self._status[name] = status
            self._unsaved.add(name)
            if status.error:
                self._link.emit("listener_failed", listener=name, reason=status.error)
            elif status.url:
                self._link.emit("listener_opened", listener=name, url=status.url)

    async def _save(self) -> None:
        with suppress(StoreError):  # tried again at the next look
            for name in self._unsaved & self._status.keys():
                key = self._connection.keys.listener_status(self._link.setup.config.server, name)
                put = Put(key, self._status[name].to_bytes())
                await self._connection.store.commit(Transaction((), (put,)))
                self._unsaved.remove(name)

    def _binding(self, spec: ListenerSpec) -> _Binding | None:
        """Return None on a server that is not in the Listener's network, such as a witness."""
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
        return _Binding(spec, address, files, tuple(file.stat().st_mtime_ns for file in files))

    async def _open(self, name: str, spec: ListenerSpec) -> str:
        """Open the port unless it is open, and return its URL. Raises `OSError`."""
        binding, before = self._binding(spec), self._ports.get(name)
        if before is not None and before.binding == binding:
            return before.binding.url
        # First, so that a half-renewed certificate leaves the old port open.
        context = _tls(*binding.files) if binding and binding.files else None
        if before is not None:
            self._ports.pop(name).close()
        if binding is None:
            return ""
        routes = [r for part in spec.serve for r in self._endpoints[part].routes(name, spec)]
        config = uvicorn.Config(
            Starlette(routes=routes),
            ws="none",
            log_config=None,
            log_level="error",
            access_log=False,
            proxy_headers=False,
            limit_concurrency=MOST_CONNECTIONS,
        )
        config.load()
        state = ServerState()
        server = await asyncio.get_running_loop().create_server(
            lambda: _Impatient(config, state, {}),
            binding.address,
            spec.port,
            backlog=socket.SOMAXCONN,
            ssl=context,
            ssl_handshake_timeout=REQUEST_S if context else None,
        )
        self._ports[name] = _Port(binding, server, state)
        return binding.url


def _tls(certificate: Path, key: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    try:
        context.load_cert_chain(certificate, key, password="")
    except ssl.SSLError:
        raise OSError(f"{certificate} and {key} are not a certificate and its key") from None
    return context
