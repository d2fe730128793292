"""Controls a network-attached warning lamp (signal tower) through the rsh protocol."""

import asyncio
import errno
import random
from contextlib import closing

from clusterctl.notices.channels import SendError
from clusterctl.notices.notice import Notice
from reconciler.events import Severity
from specs.notifier_channels import LampChannel

RESERVED_PORTS = range(665, 1024)
"""An rsh server takes connections from ports below 1024 only. BMCs may swallow 623 and 664."""
TRIES = 20


async def send(channel: LampChannel, notice: Notice) -> str:
    severity = notice.worst.severity
    if severity is Severity.INFO:
        return "the warning lamp is not changed for informational events"
    command = channel.error if severity is Severity.ERROR else channel.warning
    return await run_command(channel, command)


async def run_command(channel: LampChannel, command: str) -> str:
    """Send one rsh command to the warning lamp, and wait for its response."""
    reader, writer = await _connect(channel)
    with closing(writer):
        # No second connection for errors, our user, the lamp's user, the command.
        writer.write(f"0\0root\0{channel.user}\0{command}\0".encode())
        accepted = await reader.read(1) == b"\0"
        said = (await reader.read(200)).decode(errors="replace").strip()
    if not accepted:
        raise SendError(f"{channel.host} refused {command!r}: {said or 'it closed the connection'}")
    return f"{channel.host} took {command!r}: {said or 'no output'}"


async def _connect(channel: LampChannel) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    anywhere = "::" if ":" in channel.host else "0.0.0.0"  # noqa: S104 - a client's own end
    for port in random.sample(RESERVED_PORTS, TRIES):
        try:
            return await asyncio.open_connection(
                channel.host, channel.port, local_addr=(anywhere, port)
            )
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
    raise SendError("no port below 1024 is free, which rsh needs")
