"""Connects a sidecar with the agent that started it.

A sidecar is a helper process that serves HTTP or sends notifications.
"""

import asyncio
import os
import socket
import sys
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, NoReturn, cast

from clusterctl.client.connection import Connection, open_etcd
from clusterctl.client.settings import Settings, Tls
from reconciler import json_lines
from reconciler.adapters.clock import MonotonicClock
from reconciler.config import AgentConfig
from reconciler.decide.keys import Keys
from reconciler.ports.store import Store
from reconciler.sidecar_messages import LINE_LIMIT, Outlook, Setup

ANSWER_S = 1.0
ALIVE_EVERY_S = 10.0
STORE_S = 3.0
MAX_UNANSWERED = 1000
_INHERITED = "CLUSTERCTL_INHERITED_SOCKETS"


class AgentLink:
    """A sidecar's connection to its agent.

    The event `changed` is set whenever the agent sends a new `setup` or `outlook`.

    When the agent has exited, `is_gone` becomes true. The sidecar then runs the optional callback
    `linger`, and exits.
    """

    setup: Setup
    is_gone = False
    linger: Callable[[], Awaitable[None]] | None = None

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        self.outlook = Outlook()
        self.changed, self.ready = asyncio.Event(), asyncio.Event()
        self._writer = writer
        self._asked: deque[asyncio.Future[Any]] = deque()

    async def listen(self, reader: asyncio.StreamReader) -> None:
        """Read and process the agent's messages. Raises `ConnectionError` when the agent exits."""
        while True:
            match await json_lines.receive(reader):
                case {"answer": answer}:
                    if not (waiting := self._asked.popleft()).done():
                        waiting.set_result(answer)
                case {"outlook": outlook}:
                    self.outlook = Outlook.model_validate(outlook)
                    self.changed.set()
                case {"setup": setup}:
                    self.setup = Setup.model_validate(setup)
                    self.changed.set()
                    self.ready.set()

    def end(self) -> None:
        """Record that the agent has exited, and resolve all pending requests with None."""
        self.is_gone = True
        for waiting in self._asked:
            if not waiting.done():
                waiting.set_result(None)

    def tell(self, what: str, **details: object) -> "asyncio.Future[Any]":
        """Send a request to the agent, and return a future for the response, which may be ignored.

        The request is dropped if too many earlier requests are still unanswered.
        """
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        if self.is_gone:
            answer.set_result(None)
        elif len(self._asked) < MAX_UNANSWERED:
            self._asked.append(answer)
            self._writer.write(json_lines.encode({"ask": what, **details}))
        return answer

    async def ask(self, what: str, **details: object) -> Any:
        """Send a request to the agent, and return its response, or None on timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(ANSWER_S):
                return await self.tell(what, **details)
        return None

    def emit(self, event: str, /, **fields: object) -> None:
        """Record an event in the agent's journal."""
        self.tell("emit", name=event, fields=fields)


async def wait(event: asyncio.Event, seconds: float | None) -> None:
    """Wait until the asyncio event is set or the timeout expires, then clear the event."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
    event.clear()


async def run_beside_agent(work: Callable[[AgentLink, Connection], Awaitable[None]]) -> None:
    """Run the sidecar's main function until the agent exits."""
    reader, writer = await asyncio.open_connection(sock=socket.socket(fileno=0), limit=LINE_LIMIT)
    link = AgentLink(writer)
    if _INHERITED in os.environ:  # skip what was meant for the process before `start_anew`
        writer.write(json_lines.encode({"ask": "anew"}))
        while await reader.readline() not in (json_lines.encode({"answer": "anew"}), b""):
            continue

    async def listen() -> None:
        with suppress(ConnectionError):
            await link.listen(reader)
        try:
            link.end()
            if link.linger is not None:
                await link.linger()
        finally:
            os._exit(0)  # whatever hangs: the next agent's sidecar needs the ports

    async def show_life() -> None:
        while True:
            await asyncio.sleep(ALIVE_EVERY_S)
            link.tell("alive")

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(listen())
        tasks.create_task(show_life())
        await link.ready.wait()
        await work(link, connection_of(link.setup.config))


def start_anew(sockets: list[int]) -> NoReturn:
    """Re-execute this process, because Python cannot unload modules. Listening ports stay open."""
    for fd in sockets:
        os.set_inheritable(fd, True)
    environment = {**os.environ, _INHERITED: " ".join(map(str, sockets))}
    os.execve(sys.executable, sys.orig_argv, environment)  # noqa: S606


def inherited_sockets() -> list[socket.socket]:
    return [socket.socket(fileno=int(fd)) for fd in os.environ.pop(_INHERITED, "").split()]


class _StoreOnDemand:
    """Opens the store only when it is first used, as gRPC takes a quarter of a sidecar's memory."""

    def __init__(self, open_store: Callable[[], Store]) -> None:
        self._open = cache(open_store)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._open(), name)


def admin_files(config: AgentConfig) -> tuple[Path, Path] | None:
    """Return the administrator's certificate and key, unless the server joined without them."""
    files = (config.pki_directory / "admin.crt", config.pki_directory / "admin.key")
    return files if all(file.exists() for file in files) else None


def connection_of(config: AgentConfig, *, as_admin: bool = False) -> Connection:
    """Return a store connection that uses the agent's certificate.

    With `as_admin`, it uses the administrator's certificate instead, if this server has it.
    """
    files = (as_admin and admin_files(config)) or (config.certificate_file, config.key_file)
    tls = Tls(str(config.ca_file), str(files[0]), str(files[1]))
    secure = config.endpoints[0].startswith("https:")
    settings = Settings(config.cluster, config.endpoints, tls if secure else None, STORE_S)
    clock = MonotonicClock()
    store = cast(Store, _StoreOnDemand(lambda: open_etcd(settings, clock)))
    return Connection(store, Keys(config.cluster), settings, clock)
