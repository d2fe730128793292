"""Sends each event of a notification as a syslog message."""

import asyncio
import socket
from logging.handlers import SysLogHandler
from typing import Any

from clusterctl.notices.channels import SendError, tls_context
from clusterctl.notices.notice import Item, Notice
from clusterctl.views.group import iso
from specs.notifier_channels import SyslogChannel


async def send(channel: SyslogChannel, notice: Notice) -> str:
    messages = [_message(channel, notice, item, line) for item, line in notice.lines()]
    port = channel.port or (6514 if channel.transport == "tls" else 514)
    where = channel.host or channel.socket
    try:
        if channel.host is None:
            await _datagrams(socket.AF_UNIX, channel.socket, messages)
        elif channel.transport == "udp":
            loop = asyncio.get_running_loop()
            family, *_, address = min(await loop.getaddrinfo(where, port, type=socket.SOCK_DGRAM))
            await _datagrams(family, address, messages)
        else:
            await _stream(channel, port, messages)
    except OSError as error:
        raise SendError(f"{where}: {error.strerror or error}") from None
    return f"sent to {where}; syslog does not acknowledge messages"


def _message(channel: SyslogChannel, notice: Notice, item: Item, line: str) -> bytes:
    facility = SysLogHandler.facility_names[channel.facility]
    priority, event = facility * 8 + SysLogHandler.priority_names[item.severity], item.event
    if channel.host is None:  # journald does not read RFC 5424
        return f"<{priority}>clusterctl: [{notice.cluster}] {line}".encode()
    header = f"<{priority}>1 {iso(event.at_wall)} {event.server} clusterctl - {event.name[:32]} -"
    return f"{header} [{notice.cluster}] {line}".encode()


async def _datagrams(family: int, address: Any, messages: list[bytes]) -> None:
    with socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as connection:
        connection.connect(address)
        for message in messages:
            await asyncio.get_running_loop().sock_sendall(connection, message)


async def _stream(channel: SyslogChannel, port: int, messages: list[bytes]) -> None:
    context = tls_context(channel) if channel.transport == "tls" else None
    if context is not None and channel.cert_file is not None:
        try:
            # Without a password, OpenSSL would ask for one on the terminal.
            context.load_cert_chain(channel.cert_file, password="")
        except OSError as error:
            raise SendError(f"cannot use certFile {channel.cert_file}: {error.strerror}") from None
    _, writer = await asyncio.open_connection(channel.host, port, ssl=context)
    transport = writer.transport
    try:
        writer.write(b"".join(b"%d %b" % (len(message), message) for message in messages))
        writer.close()
        await writer.wait_closed()
    except asyncio.CancelledError:
        transport.abort()
        raise
