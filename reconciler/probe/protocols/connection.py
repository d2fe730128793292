"""Manages a probe's connection to a server.

Settings: either address and port, or socket; and tls. `probe.tls` lists further TLS settings.
"""

import asyncio
import ssl
import struct
from collections.abc import Awaitable, Callable
from contextlib import suppress

from reconciler.probe import tls
from reconciler.probe.answer import Answer
from reconciler.probe.login import Check
from reconciler.probe.result import Finding, Result, Settings, found, no_connection, peer_of

READ_LIMIT = 64 * 1024
"""Bytes that a server may send in one conversation."""

GOODBYE_S = 0.2


class Connection:
    """A connection to a server, from which at most `READ_LIMIT` bytes are read.

    `goodbye` is the protocol's quit command, which is sent before the connection is closed.
    """

    def __init__(
        self, settings: Settings, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._settings, self._reader, self._writer = settings, reader, writer
        self._left = READ_LIMIT
        self.certificate: bytes | None = None
        self.goodbye = b""

    def send(self, data: bytes) -> None:
        self._writer.write(data)

    def send_line(self, text: str) -> None:
        self.send(text.encode() + b"\r\n")

    async def until(self, end: bytes) -> bytes:
        data = await self._reader.readuntil(end)
        self._count(len(data))
        return data

    async def line(self) -> str:
        return (await self.until(b"\n")).decode(errors="replace").rstrip("\r\n")

    async def exactly(self, size: int) -> bytes:
        self._count(size)
        return await self._reader.readexactly(size)

    def _count(self, size: int) -> None:
        self._left -= size
        if self._left < 0:
            raise asyncio.LimitOverrunError("too much", 0)

    async def start_tls(self) -> None:
        name = tls.server_name(self._settings)
        await self._writer.start_tls(tls.context(self._settings), server_hostname=name)
        self.certificate = self._writer.get_extra_info("ssl_object").getpeercert(True)

    async def leave(self) -> None:
        """Send the quit command, and wait briefly for the server to close the connection.

        Otherwise the server would log a lost connection after every probe.
        """
        if self.goodbye:
            self.send(self.goodbye)
            with suppress(OSError, EOFError):
                async with asyncio.timeout(GOODBYE_S):
                    await self._reader.readexactly(1024)


Talk = Callable[[Connection, Settings], Awaitable[str]]


def conversation(talk: Talk) -> Check:
    """Turn a function that talks to a connected server into a check that also opens the connection.

    The function returns the reason why the service is healthy. It raises `Finding`, or `ValueError`
    for a response that violates its protocol.
    """

    async def check(settings: Settings, _timeout_s: float) -> Answer:
        reader, writer = await _open(settings)
        try:
            return await _converse(talk, Connection(settings, reader, writer), settings)
        except ssl.SSLError as error:
            raise tls.failure(settings, error) from None
        except (OSError, EOFError):
            what = "closed the connection before it had answered"
        except asyncio.LimitOverrunError:
            what = f"sent or announced more than {READ_LIMIT} bytes"
        except (ValueError, struct.error) as error:
            what = f"does not speak this protocol: {str(error)[:100]}"
        finally:
            writer.transport.abort()
        return found(Result.BAD_ANSWER, f"{peer_of(settings)} {what}")

    return check


async def _open(settings: Settings) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    try:
        if settings.get("socket"):
            return await asyncio.open_unix_connection(settings["socket"], limit=READ_LIMIT)
        address, port = settings["address"], settings["port"]
        return await asyncio.open_connection(address, port, limit=READ_LIMIT)
    except OSError as error:
        raise no_connection(settings, error) from None


async def _converse(talk: Talk, connection: Connection, settings: Settings) -> Answer:
    if settings.get("tls") == "implicit":
        await connection.start_tls()
    try:
        answer = found(Result.OK, await talk(connection, settings))
    except Finding as finding:
        answer = finding.answer
    await connection.leave()
    return tls.with_expiry(answer, connection.certificate, settings)


def logs_in(settings: Settings) -> bool:
    """Return whether this probe should log in with its account."""
    return bool(settings.get("user")) and not settings.get("anonymous")
