"""Serves an application on a socket, identifies the peer, and drops slow clients."""

import asyncio
import socket
import ssl
from dataclasses import dataclass

import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from clusterctl.web.unix_peer import is_own_user

REQUEST_S = 10.0
"""Time for the TLS handshake, and for the head of each request."""
UNREAD_S = 30.0
"""How long a client may go without reading what is sent to it."""
CLOSING_S = 3.0
MAX_CONNECTIONS = 1000
MAX_PER_ADDRESS = 600


class _Impatient(H11Protocol):
    """An HTTP protocol that disconnects stalled clients, for which uvicorn would wait forever."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._deadline = self.loop.call_later(REQUEST_S, self._check, None)
        self._unread: asyncio.TimerHandle | None = None
        self.app_state = _peer(transport)
        if self.client and len(self.connections) > MAX_PER_ADDRESS:
            clients = (one.client for one in self.connections if isinstance(one, H11Protocol))
            addresses = [client[0] for client in clients if client]
            if addresses.count(self.client[0]) > MAX_PER_ADDRESS:
                transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._deadline.cancel()
        if self._unread is not None:
            self._unread.cancel()
        super().connection_lost(exc)

    def pause_writing(self) -> None:
        super().pause_writing()
        self._unread = self.loop.call_later(UNREAD_S, self.transport.abort)

    def resume_writing(self) -> None:
        super().resume_writing()
        if self._unread is not None:
            self._unread.cancel()

    def _check(self, request: object) -> None:
        if self.cycle is request and (self.cycle is None or self.cycle.response_complete):
            self.transport.abort()
        else:
            self._deadline = self.loop.call_later(REQUEST_S, self._check, self.cycle)


def _peer(transport: asyncio.Transport) -> dict[str, str]:
    """Return the client's verified identity: this process's Unix user, or a certificate name."""
    connection = transport.get_extra_info("socket")
    if connection is not None and connection.family == socket.AF_UNIX:
        return {"socket_user": "root"} if is_own_user(connection) else {}
    subject = (transport.get_extra_info("peercert") or {}).get("subject", ())
    names = [value for part in subject for key, value in part if key == "commonName"]
    return {"common_name": names[0]} if len(names) == 1 else {}


@dataclass(frozen=True, slots=True)
class Port:
    server: asyncio.Server
    state: ServerState

    def close(self) -> None:
        """Stop accepting requests.

        Requests in progress get only a short time to finish, because event streams never finish.
        """
        self.server.close()
        for connection in tuple(self.state.connections):
            connection.shutdown()
            self.server.get_loop().call_later(CLOSING_S, connection.transport.abort)


def listen(address: str, port: int) -> socket.socket:
    """Return a listening socket. Raises `OSError`."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    # Only a socket that knows its protocol gets TCP_NODELAY from asyncio.
    return socket.socket(fileno=socket.create_server((address, port), family=family).detach())


async def serve(app: ASGIApp, listening: socket.socket, tls: ssl.SSLContext | None = None) -> Port:
    config = uvicorn.Config(
        app,
        interface="asgi3",
        ws="none",
        log_config=None,
        log_level="error",
        access_log=False,
        proxy_headers=False,
        limit_concurrency=MAX_CONNECTIONS,
    )
    config.load()
    state = ServerState()
    server = await asyncio.get_running_loop().create_server(
        lambda: _Impatient(config, state, {}),
        sock=listening,
        backlog=socket.SOMAXCONN,
        ssl=tls,
        ssl_handshake_timeout=REQUEST_S if tls else None,
    )
    return Port(server, state)
