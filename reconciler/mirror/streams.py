"""Byte streams for `channel`, either plain or encrypted with the cluster's certificates.

No call blocks: `BlockingIOError` means that nothing can be done now.
"""

import socket
import ssl
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

Parts = Sequence[bytes | memoryview]


class Stream(Protocol):
    """A non-blocking stream of bytes.

    If `one_piece` is true, a send that could not complete must be retried with exactly the same
    data.
    """

    one_piece: bool

    def fileno(self) -> int: ...

    def shake_hands(self) -> bool:
        """Continue the handshake. Return True once data can be sent and received.

        Call it again when the descriptor is ready. Raises `OSError`.
        """
        ...

    def send(self, parts: Parts) -> int:
        """Send some data, and return how many bytes were accepted. Raises `OSError`."""
        ...

    def receive(self, room: memoryview) -> int:
        """Receive into `room`. Return the number of bytes, or 0 at the end of the stream.

        Raises `OSError`.
        """
        ...

    def has_more(self) -> bool:
        """Return whether received data is waiting that `receive` has not returned yet."""
        ...

    def close(self) -> None: ...


class Plain:
    """A TCP connection without encryption."""

    one_piece = False

    def __init__(self, connection: socket.socket) -> None:
        self._socket = connection
        self.send = connection.sendmsg
        self.receive = connection.recv_into
        self.fileno, self.close = connection.fileno, connection.close

    def shake_hands(self) -> bool:
        return True

    def has_more(self) -> bool:
        return False


class Encrypted:
    """A TLS 1.3 connection. Both sides show a certificate of the cluster's authority.

    Host names are not checked: both sides prove with the mirror's key that they belong to this
    mirror.
    """

    one_piece = True

    def __init__(self, connection: socket.socket, pki: Path, *, serves: bool) -> None:
        """Wrap `connection`. `serves` is True on the side that accepted it. Raises `OSError`.

        `pki` has ca.crt, server.crt and server.key, which are read for each connection.
        """
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if serves else ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.check_hostname = False
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(pki / "ca.crt")
        context.load_cert_chain(pki / "server.crt", pki / "server.key")
        connection.setblocking(False)
        self._socket = context.wrap_socket(
            connection, server_side=serves, do_handshake_on_connect=False
        )
        self._lock = threading.Lock()  # `KeepAlive` sends from another thread

    def fileno(self) -> int:
        return self._socket.fileno()

    def shake_hands(self) -> bool:
        try:
            self._socket.do_handshake()
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
            return False
        return True

    def send(self, parts: Parts) -> int:
        data = memoryview(parts[0] if len(parts) == 1 else b"".join(parts))
        done = 0
        with self._lock:
            while done < len(data):
                try:
                    done += self._socket.send(data[done:])
                except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
                    break
        if not done:
            raise BlockingIOError
        return done

    def receive(self, room: memoryview) -> int:
        with self._lock:
            try:
                return self._socket.recv_into(room)
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
                raise BlockingIOError from None

    def has_more(self) -> bool:
        return self._socket.pending() > 0

    def close(self) -> None:
        self._socket.close()


def stream_of(connection: socket.socket, pki: str, *, serves: bool) -> Stream:
    """Return the stream of a connection, encrypted if `pki` is set (see `Settings`).

    Raises `OSError`.
    """
    return Encrypted(connection, Path(pki), serves=serves) if pki else Plain(connection)
