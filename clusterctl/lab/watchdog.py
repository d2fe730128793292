"""Gives each lab server a hardware watchdog, which powers the server off when it is not fed.

The watchdog is a Unix socket of the lab's daemon, which the server sees as /run/watchdog. It
accepts three lines from `reconciler.pulse.watchdog`: `timeout SECONDS` arms the watchdog, `feed`
resets its timer, and `stop` disarms it. Closing the connection does not disarm the watchdog.
"""

import asyncio
import logging
import os
import socket
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

from clusterctl.lab import power

SOCKET = "watchdog"
LATE_S = 0.2
"""Grace period for a keepalive that was sent in time, but that a busy machine has not read yet."""

log = logging.getLogger("lab")


class LabWatchdog:
    """The simulated hardware watchdog of one lab server.

    `directory` contains the server's files. `power_off` is a callback that cuts the server's power.
    """

    def __init__(
        self, directory: Path, server: str, power_off: Callable[[], Awaitable[None]]
    ) -> None:
        self._directory, self._server, self._power_off = directory, server, power_off
        self._timeout, self._deadline, self._boot = 0.0, float("inf"), ""
        self._changed = asyncio.Event()

    async def start(self) -> None:
        """Start listening on the watchdog's socket. Timeouts are enforced only while `run` runs."""
        # a socket's path may have 107 characters only, the lab's directory may have more
        directory = os.open(self._directory, os.O_PATH | os.O_CLOEXEC)
        try:
            (self._directory / SOCKET).unlink(missing_ok=True)
            listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            listener.bind(f"/proc/self/fd/{directory}/{SOCKET}")
        finally:
            os.close(directory)
        self._listening = await asyncio.start_unix_server(self._serve, sock=listener)

    async def run(self) -> None:
        """Power the server off if it arms the watchdog and stops feeding it in the same boot."""
        while True:
            await self._wait()
            if time.monotonic() < self._deadline:
                continue
            await asyncio.sleep(LATE_S)
            if time.monotonic() < self._deadline:
                continue
            self._deadline = float("inf")
            state = power.read(self._directory)
            if state.on and state.boot_id == self._boot:
                log.warning(
                    "the watchdog of %s got no keepalive for %g s", self._server, self._timeout
                )
                await self._power_off()

    async def _wait(self) -> None:
        self._changed.clear()
        left = self._deadline - time.monotonic()
        with suppress(TimeoutError):
            async with asyncio.timeout(None if left == float("inf") else left):
                await self._changed.wait()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                self._take(line.decode().split())
        except (OSError, ValueError) as error:
            log.warning("the watchdog of %s: %s", self._server, error)
        finally:
            writer.close()

    def _take(self, words: list[str]) -> None:
        now = time.monotonic()
        match words:
            case ["timeout", seconds]:
                boot = power.read(self._directory).boot_id
                armed = self._deadline != float("inf") and boot == self._boot
                self._timeout = float(seconds)
                self._deadline = self._deadline if armed else now + self._timeout
                self._boot = boot
            case ["feed"] if self._deadline != float("inf"):
                self._deadline = now + self._timeout
            case ["stop"]:
                self._deadline = float("inf")
        self._changed.set()
