"""Reads JSON-line requests from the agent, runs the probes, and responds to each by its ID.

A request is {"id", "probe", "settings", "timeout"}, and an answer is {"id", "healthy", "reason",
"output"}. {"cancel": id} cancels a probe without an answer. Probes run concurrently, and each
has a timeout. The process exits when the agent closes the connection.
"""

import asyncio
import os
import signal
import socket
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from reconciler import json_lines
from reconciler.probe import (
    command,
    database_files,
    disk,
    health,
    http,
    inventory,
    link,
    middleware,
    ping,
    processes,
    userspace,
    workers,
)
from reconciler.probe.answer import Answer, unknown
from reconciler.probe.login import guarded
from reconciler.probe.protocols import clamav, ldap, mail, nfs, radius, tcp
from reconciler.probe.result import timed_out

CONTROL = 3
LINE_LIMIT = 256 * 1024

Probe = Callable[[Mapping[str, Any], float], Awaitable[Answer]]
_OF_SERVICES: Mapping[str, Probe] = {
    "clamav": clamav.check,
    "client": workers.check,
    "http": http.probe,
    "imap": mail.imap,
    "ldap": ldap.check,
    "middleware": middleware.by_command,
    "nfs": nfs.check,
    "pop3": mail.pop3,
    "radius": radius.check,
    "smtp": mail.smtp,
    "tcp": tcp.check,
    "weblogic": middleware.weblogic,
}
PROBES: Mapping[str, Probe] = {
    **{name: guarded(check) for name, check in _OF_SERVICES.items()},
    "command": command.probe,
    "database-files": database_files.probe,
    "disk": disk.probe,
    "health": health.probe,
    "inventory": inventory.probe,
    "link": link.probe,
    "ping": ping.probe,
    "process": processes.probe,
    "process-exit": processes.until_exit,
    "process-name": processes.by_name,
    "userspace": userspace.probe,
}
# `guarded` starts its timeout once the probe leaves the queue. Cancelling a command during its
# cleanup would lose its output.
_WITH_OWN_TIMEOUT = frozenset({*_OF_SERVICES, "command"})


def main() -> None:
    """Run the probe process until the agent disconnects."""
    _isolate()  # before the event loop has descriptors of its own
    asyncio.run(_work())


async def _work() -> None:
    """Serve requests until the agent closes the connection, then kill what still runs."""
    connection = socket.socket(fileno=CONTROL)
    reader, writer = await asyncio.open_connection(sock=connection, limit=LINE_LIMIT)
    try:
        async with asyncio.TaskGroup() as tasks:
            serving = {tasks.create_task(_serve(reader, writer, tasks))}
            await asyncio.wait(serving)
            raise _AgentGone
    except* _AgentGone:
        writer.close()


class _AgentGone(Exception):
    """The agent has disconnected, so every probe is cancelled."""


async def _serve(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, tasks: asyncio.TaskGroup
) -> None:
    running: dict[object, asyncio.Task[None]] = {}
    while (request := await _next_request(reader)) is not None:
        if "cancel" in request:
            if request["cancel"] in running:
                running[request["cancel"]].cancel()
            continue
        task = tasks.create_task(_answer(request, writer))
        running = {number: one for number, one in running.items() if not one.done()}
        running[request["id"]] = task


async def _next_request(reader: asyncio.StreamReader) -> dict[str, Any] | None:
    """Return the next request, or None once the agent is gone.

    The agent may have been killed in the middle of a line, or before it read our responses, which
    causes a connection reset.
    """
    try:
        return await json_lines.receive(reader)
    except ConnectionError:
        return None


async def _answer(request: Mapping[str, Any], writer: asyncio.StreamWriter) -> None:
    answer = await run(str(request["probe"]), request["settings"], float(request["timeout"]))
    writer.write(json_lines.encode({**answer, "id": request["id"]}))


async def run(name: str, settings: Mapping[str, Any], timeout_s: float) -> Answer:
    """Run one probe. Never raises."""
    probe = PROBES.get(name)
    if probe is None:
        return unknown(f"there is no probe named {name!r}")
    try:
        async with asyncio.timeout(None if name in _WITH_OWN_TIMEOUT else timeout_s):
            return await probe(settings, timeout_s)
    except TimeoutError:
        return timed_out(timeout_s)
    except Exception as error:  # noqa: BLE001 - a fault of one probe must not end the others
        return unknown(f"{type(error).__name__}: {error}")


def _isolate() -> None:
    """Close all inherited descriptors except the agent's connection, and ignore SIGINT and SIGHUP.

    The process then runs until that connection closes or the process is killed.
    """
    os.closerange(CONTROL + 1, 1 << 16)
    os.set_inheritable(CONTROL, False)
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
