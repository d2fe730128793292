"""Passes listening sockets from the old HTTP process to the new one when the agent restarts.

The sockets stay open throughout, so a load balancer sees no refused connection.
"""

import asyncio
import json
import socket
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from clusterctl.web.groups import Grant

SOCKET = "web-handover.sock"
TIMEOUT_S = 5.0
MAX_PORTS = 200


async def offer(directory: Path, ports: Sequence[int], grants: Mapping[str, Grant]) -> None:
    """Offer the listening sockets to the next HTTP process, and wait until it has taken them.

    Raises `OSError`.
    """
    path = directory / SOCKET
    with socket.socket(socket.AF_UNIX) as listening:
        path.unlink(missing_ok=True)
        listening.bind(str(path))
        path.chmod(0o600)
        listening.listen()
        listening.setblocking(False)
        connection, _ = await asyncio.get_running_loop().sock_accept(listening)
    with connection:
        connection.settimeout(TIMEOUT_S)
        socket.send_fds(connection, [b" "], ports[:MAX_PORTS])
        connection.sendall(json.dumps(grants).encode())


def take(directory: Path) -> tuple[list[socket.socket], dict[str, Grant]]:
    """Receive the listening sockets and `Grant`s of the previous HTTP process, if there is one.

    This call blocks.
    """
    ports: list[socket.socket] = []
    with socket.socket(socket.AF_UNIX) as connection, suppress(OSError, ValueError, TypeError):
        connection.settimeout(TIMEOUT_S)
        connection.connect(str(directory / SOCKET))
        ports = [socket.socket(fileno=fd) for fd in socket.recv_fds(connection, 1, MAX_PORTS)[1]]
        for port in ports:
            port.set_inheritable(False)
        with connection.makefile("rb") as rest:
            return ports, {group: Grant(*grant) for group, grant in json.load(rest).items()}
    return ports, {}
