"""The heartbeat daemon's socket to the agent: SOCK_SEQPACKET, one JSON object per message.

The agent sends `configure`, `report`, `register-kill`, `watchdog` (with the device's descriptor),
`lend-watchdog`, `hold`, `stretch`, `confirm`, `end-frozen` and `stop`. The heartbeat daemon sends
`hello` on connect, a `view` at each transition and at least every 200 ms, and an answer to each
message, such as `configured` or `refused`.

Each `view` message contains the complete state. So it can be dropped if the agent is too slow to
read it. This module never waits for an agent.
"""

import fcntl
import json
import os
import socket
import struct
from collections.abc import Mapping
from typing import Any

MAX_MESSAGE = 256 * 1024
_MAX_AGENTS = 8
_MAX_DESCRIPTORS = 4
_ASK_SIZE = int(socket.MSG_PEEK | socket.MSG_TRUNC)
_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


class AlreadyRunning(Exception):
    """Raised when another heartbeat daemon already uses this socket."""


class Connection:
    """One agent's connection to the heartbeat daemon."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self.closed = False

    def fileno(self) -> int:
        return self.sock.fileno()

    def receive(self) -> list[dict[str, Any]]:
        """Return all received messages. If the agent has disconnected, mark this as closed.

        File descriptors that came with a message are under its key `_descriptors`. The caller must
        close them.
        """
        messages: list[dict[str, Any]] = []
        while not self.closed:
            try:
                raw, descriptors = receive_message(self.sock, _MAX_DESCRIPTORS)
            except BlockingIOError:
                break
            except OSError:
                self.closed = True
                break
            if not raw:
                self.closed = True
                break
            messages.append({**_decode(raw), "_descriptors": descriptors})
        return messages

    def send(self, message: Mapping[str, Any], descriptor: int | None = None) -> bool:
        """Send a message, or drop it and return False if the agent is too slow."""
        data = _encode(message).encode()
        try:
            if descriptor is None:
                self.sock.send(data)
            else:
                socket.send_fds(self.sock, [data], [descriptor])
        except BlockingIOError:
            return False
        except OSError:
            self.closed = True
            return False
        return True

    def close(self) -> None:
        self.closed = True
        self.sock.close()


class LinkServer:
    """Listens for agents on the Unix socket `path`, which has mode 0600.

    A lock file beside it keeps a second heartbeat daemon from starting.
    """

    def __init__(self, path: str) -> None:
        self._path = path
        self._lock = os.open(f"{path}.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(self._lock)
            raise AlreadyRunning(path) from None
        os.truncate(self._lock, 0)
        os.write(self._lock, b"%d" % os.getpid())  # so that an agent can kill us if we hang
        if os.path.lexists(path):
            os.unlink(path)
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        mask = os.umask(0o177)
        try:
            self._listener.bind(path)
        finally:
            os.umask(mask)
        self._listener.listen(_MAX_AGENTS)
        self._listener.setblocking(False)
        self._identity = _identity(path)
        self.connections: list[Connection] = []

    def fileno(self) -> int:
        return self._listener.fileno()

    def accept(self) -> Connection | None:
        """Return the next agent that connects. Users other than root and our own are refused."""
        try:
            sock, _ = self._listener.accept()
        except OSError:
            return None
        raw = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
        _, uid, _ = struct.unpack("=iII", raw)
        if uid not in (0, os.geteuid()) or len(self.connections) >= _MAX_AGENTS:
            sock.close()
            return None
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, MAX_MESSAGE)
        connection = Connection(sock)
        self.connections.append(connection)
        return connection

    def is_reachable(self) -> bool:
        """Return False once our socket file was removed or replaced: no agent can find us then."""
        return _identity(self._path) == self._identity

    def close(self) -> None:
        for connection in self.connections:
            connection.close()
        self._listener.close()
        if self.is_reachable():
            os.unlink(self._path)
        os.close(self._lock)


def receive_message(sock: socket.socket, most_descriptors: int) -> tuple[bytes, list[int]]:
    """Return the next message and its descriptors. Raises `OSError`.

    This asks for the message's size first, because allocating a buffer for the largest possible
    message would cost more than receiving it.
    """
    size = sock.recv_into(bytearray(1), 1, _ASK_SIZE)
    raw, descriptors, _, _ = socket.recv_fds(sock, max(size, 1), most_descriptors)
    return raw, descriptors


def _identity(path: str) -> tuple[int, int] | None:
    try:
        found = os.lstat(path)
    except OSError:
        return None
    return found.st_dev, found.st_ino


def _decode(raw: bytes) -> dict[str, Any]:
    try:
        message = json.loads(raw)
    except ValueError:
        return {"op": "malformed"}
    return message if isinstance(message, dict) else {"op": "malformed"}
