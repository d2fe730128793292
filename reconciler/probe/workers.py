"""Runs the checks that need a blocking client library in worker processes (`probe.clients`).

Each library has one worker, which is started for the first probe that needs it. If a check hangs,
its worker is replaced, and new checks go to the replacement. The old worker is killed once no probe
is waiting for it.
"""

import asyncio
import itertools
import os
import socket
import subprocess
import time
from contextlib import suppress

from reconciler import children, json_lines
from reconciler.probe.answer import Answer, unknown
from reconciler.probe.result import Result, Settings, found

LIFE_S = 3600.0
"""A worker is replaced at this age, which limits a driver's leaks and ends idle workers."""

STOP_S = 1.0
MARGIN_S = 0.2
_LINE_LIMIT = 64 * 1024
_READY = 0

_workers: dict[tuple[object, ...], "_Worker"] = {}


async def check(settings: Settings, timeout_s: float) -> Answer:
    """Run a check in a worker process and return its result.

    The setting `client` names the module in `probe.clients`, and `environment` is the worker's
    environment. All other settings are specific to the client.
    """
    deadline = time.monotonic() + timeout_s - min(MARGIN_S, timeout_s / 10)
    client, environment = settings["client"], settings.get("environment") or {}
    # An ODBC driver may hold a lock while it hangs, so each data source has its own worker.
    key = (client, settings.get("source"), *sorted(environment.items()))
    if key not in _workers or _workers[key].is_retired:
        _workers[key] = _Worker(client, environment)
    return await _workers[key].ask(settings, deadline)


class _Worker:
    def __init__(self, client: str, environment: dict[str, str]) -> None:
        self._client, self._loop = client, asyncio.get_running_loop()
        self._channel, theirs = socket.socketpair()
        with theirs:
            self._process = subprocess.Popen(
                children.command("reconciler.probe.clients", client, site=True),
                stdin=theirs.fileno(),
                env={**environment, **os.environ, "MALLOC_ARENA_MAX": "1"},
            )
        self._writer: asyncio.StreamWriter | None = None
        self._is_ready = asyncio.Event()
        self._numbers = itertools.count(_READY + 1)
        self._awaited: dict[int, asyncio.Future[Answer]] = {}
        self._running: set[int] = set()
        self.is_retired = False
        self._aging = self._loop.call_later(LIFE_S, self._retire)
        self._reading = asyncio.create_task(self._read())

    async def ask(self, settings: Settings, deadline: float) -> Answer:
        number = next(self._numbers)
        answer: asyncio.Future[Answer] = self._loop.create_future()
        self._awaited[number] = answer
        late = self._loop.call_at(deadline, self._stop, number)
        try:
            if not self._is_ready.is_set():
                async with asyncio.timeout((deadline - time.monotonic()) / 2):
                    await self._is_ready.wait()
            self._running.add(number)
            self._send({"id": number, "settings": settings, "timeout": deadline - time.monotonic()})
            return await answer
        except TimeoutError:
            return unknown(f"the {self._client} driver is still being loaded")
        finally:
            late.cancel()
            del self._awaited[number]
            if number in self._running:
                self._stop(number)
                self._loop.call_later(STOP_S, self._retire_if_running, number)
            if self.is_retired:
                self._retire()

    def _send(self, message: Settings) -> None:
        if self._writer is not None and not self._writer.is_closing():
            self._writer.write(json_lines.encode(message))

    def _stop(self, number: int) -> None:
        self._send({"stop": number})

    def _retire_if_running(self, number: int) -> None:
        if number in self._running:
            self._retire()

    def _retire(self) -> None:
        self.is_retired = True
        self._aging.cancel()
        if not self._awaited:
            self._process.kill()

    async def _read(self) -> None:
        reader, self._writer = await asyncio.open_connection(sock=self._channel, limit=_LINE_LIMIT)
        with suppress(OSError, ValueError):
            while True:
                said = await json_lines.receive(reader)
                self._is_ready.set()
                if not said.pop("running", False):
                    self._running.discard(said["id"])
                self._deliver(said.pop("id"), said)
        self._writer.close()
        self._is_ready.set()
        self._retire()
        crashed = found(
            Result.MISCONFIGURED, f"the process of the {self._client} driver has exited"
        )
        for number in self._awaited:
            self._deliver(number, crashed)
        self._loop.call_later(STOP_S, self._process.poll)

    def _deliver(self, number: int, answer: Answer) -> None:
        if number in self._awaited and not self._awaited[number].done():
            self._awaited[number].set_result(answer)
