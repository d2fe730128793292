"""Messages over a stream socket: one JSON object a line.

Standard library only, and no `asyncio`: runners and mirrors use it, too. The two ends of a
connection may be of different releases.
"""

import json
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from asyncio import StreamReader, StreamWriter
    from socket import socket


def encode(message: Mapping[str, Any]) -> bytes:
    """Encode a message as one line of JSON."""
    return json.dumps(message).encode() + b"\n"


def decode(line: bytes) -> dict[str, Any]:
    """Decode one line of JSON. Raises `ValueError` unless it is a JSON object."""
    message = json.loads(line)
    if not isinstance(message, dict):
        raise ValueError("not a JSON object")
    return message


class LineBuffer:
    """Cuts what arrives on a socket into lines of at most `limit` bytes."""

    def __init__(self, limit: int) -> None:
        self._limit, self._rest = limit, b""

    def feed(self, data: bytes) -> list[bytes]:
        """Return the lines that `data` completes.

        Raises `ValueError` as soon as a line is too long, even if it is incomplete. The connection
        is then unusable.
        """
        *lines, self._rest = (self._rest + data).split(b"\n")
        if max(map(len, (*lines, self._rest))) > self._limit:
            raise ValueError(f"a line is longer than {self._limit} bytes")
        return lines

    def read(self, connection: "socket") -> list[bytes] | None:
        """Read once from a non-blocking socket, and return the completed lines.

        Return None if the connection must be closed: it ended, failed, or sent too long a line.
        """
        try:
            data = connection.recv(65536)
            return self.feed(data) if data else None
        except BlockingIOError:
            return []
        except (OSError, ValueError):
            return None


def try_send(connection: "socket", message: Mapping[str, Any]) -> None:
    """Try once to send a message. It is dropped if the client is gone or is not reading."""
    with suppress(OSError):
        connection.send(encode(message))


async def receive(reader: "StreamReader") -> dict[str, Any]:
    """Return the next message.

    Raises `ConnectionError` if the connection ended, even within a line, and `ValueError` if the
    line is not a message or exceeds the reader's limit.
    """
    line = await reader.readline()
    if not line.endswith(b"\n"):
        raise ConnectionError("the other side closed the connection")
    return decode(line)


class Stream:
    """An asyncio connection for JSON messages.

    If sending or receiving fails, the exception that the `gone` callback returns is raised.
    """

    def __init__(
        self, reader: "StreamReader", writer: "StreamWriter", gone: Callable[[], Exception]
    ) -> None:
        self._reader, self._writer, self._gone = reader, writer, gone

    async def send(self, message: Mapping[str, Any]) -> None:
        try:
            self._writer.write(encode(message))
            await self._writer.drain()
        except OSError:
            raise self._gone() from None

    async def receive(self) -> dict[str, Any]:
        try:
            return await receive(self._reader)
        except (OSError, ValueError):
            raise self._gone() from None


@contextmanager
def short_path(path: "str | os.PathLike[str]") -> Iterator[str]:
    """Yield an alias of a Unix socket's path that fits into the kernel's limit of 107 bytes.

    Raises `OSError` if the socket's directory cannot be opened.
    """
    directory, name = os.path.split(path)
    handle = os.open(directory, os.O_PATH | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{handle}/{name}"
    finally:
        os.close(handle)
