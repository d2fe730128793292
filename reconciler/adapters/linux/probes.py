"""Runs probes in a separate process (`reconciler.probe`), one for each agent.

It is started at the first probe. If it does not answer in time, it is killed, and the next probe
starts a new one.
"""

import asyncio
import itertools
import os
import signal
import socket
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from reconciler import children, json_lines, syscalls
from reconciler.ports.probes import ProbesHung, ProbeUnavailable, Sample
from reconciler.probe.command import CGROUP_PREFIX
from reconciler.runner import cgroup
from reconciler.runner.record import stat_fields

ANSWER_MARGIN_S = 10.0
"""Extra time beyond the probe's timeout, for killing a command's processes and for a slow server.
"""

LINE_LIMIT = 2 * 1024 * 1024
_CONTROL = 3


class LinuxProbes:
    """Runs probes in a child process (`ports.probes.Probes`).

    Call `close` when the agent exits. That also terminates the probes that are still running.
    """

    def __init__(self) -> None:
        self._process: _Process | None = None
        self._numbers = itertools.count(1)
        self._starting = asyncio.Lock()

    async def run(self, name: str, settings: Mapping[str, Any], timeout_s: float) -> Sample:
        process = await self._running()
        request = {
            "id": next(self._numbers),
            "probe": name,
            "settings": dict(settings),
            "timeout": timeout_s,
        }
        try:
            async with asyncio.timeout(timeout_s + ANSWER_MARGIN_S):
                return await process.ask(request)
        except TimeoutError:
            process.failure = ProbesHung("the probe process hung and was killed")
            process.kill()
            raise process.failure from None

    async def _running(self) -> "_Process":
        async with self._starting:  # or each of the first probes would start its own process
            if self._process is None or self._process.is_gone:
                self.close()
                _clear_away()
                self._process = await _Process.start()
            return self._process

    def close(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            process.kill()


class _Process:
    """One probe process and its unanswered requests."""

    def __init__(
        self, pid: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._pid: int | None = pid
        self._writer = writer
        self.failure = ProbeUnavailable("the probe process ended")
        self._asked: dict[int, asyncio.Future[Sample]] = {}
        self._reading = asyncio.create_task(self._read(reader), name="probe-result-reader")

    @classmethod
    async def start(cls) -> "_Process":
        ours, theirs = socket.socketpair()
        with theirs:
            try:
                pid = _spawn(theirs.fileno())
            except OSError as error:
                ours.close()
                raise ProbeUnavailable(f"can't start probes: {error.strerror}") from error
        reader, writer = await asyncio.open_connection(sock=ours, limit=LINE_LIMIT)
        return cls(pid, reader, writer)

    @property
    def is_gone(self) -> bool:
        return self._pid is None

    async def ask(self, request: Mapping[str, Any]) -> Sample:
        answer: asyncio.Future[Sample] = asyncio.get_running_loop().create_future()
        self._asked[request["id"]] = answer
        try:
            self._writer.write(json_lines.encode(request))
            return await answer
        finally:
            self._asked.pop(request["id"], None)
            if not answer.done() or answer.cancelled():
                # Nobody waits for this probe any more, so end its processes now, not at its
                # timeout.
                self._writer.write(json_lines.encode({"cancel": request["id"]}))

    async def _read(self, reader: asyncio.StreamReader) -> None:
        try:
            while True:
                said = await json_lines.receive(reader)
                waiting = self._asked.get(said["id"])
                if waiting is not None and not waiting.done():
                    waiting.set_result(_sample(said))
        except (OSError, ValueError, KeyError):
            pass  # treat a process with invalid answers like one that is gone
        finally:
            self._end()

    def _end(self) -> None:
        self._writer.close()
        for waiting in self._asked.values():
            if not waiting.done():
                waiting.set_exception(self.failure)
        pid, self._pid = self._pid, None
        if pid is not None:
            # Its connection is closed, so it normally ends by itself. Kill it in case it hangs.
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
            _unreaped.add(pid)

    def kill(self) -> None:
        """Kill the probe process. The supervisors of its commands then terminate those commands."""
        self._reading.cancel()
        self._end()


_unreaped: set[int] = set()


def _sample(said: Mapping[str, Any]) -> Sample:
    more = {key: said[key] for key in ("warning", "result", "may_be_starting") if key in said}
    return Sample(said["healthy"], said["reason"], said["output"], said.get("code"), **more)


def _spawn(control: int) -> int:
    return syscalls.spawn_in_session(
        children.command("reconciler.probe"),
        children.environment(os.defpath),
        file_actions=[
            (os.POSIX_SPAWN_DUP2, control, _CONTROL),
            (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
            (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0),
        ],
        setsigmask=(),
        setsigdef=(signal.SIGPIPE, signal.SIGXFSZ),
    )


def _clear_away() -> None:
    """Clean up after former probe processes: reap zombies, and end commands that still run."""
    for pid in tuple(_unreaped):
        with suppress(ChildProcessError):
            if os.waitpid(pid, os.WNOHANG) == (0, 0):
                continue
        _unreaped.discard(pid)
    parent = cgroup.own_directory()
    if parent is None:
        return
    for place in Path(parent).glob(f"{CGROUP_PREFIX}*"):
        if not _is_working_holder(place.name.removeprefix(CGROUP_PREFIX)):
            cgroup.kill(str(place))
            cgroup.remove(str(place))


def _is_working_holder(pid: str) -> bool:
    """Return whether the process is a live supervisor, which will terminate its own command.

    It may belong to another probe process in the same cgroup.
    """
    try:
        fields = stat_fields(int(pid))
        is_holder = b"reconciler.probe" in Path("/proc", pid, "cmdline").read_bytes()
    except (OSError, ValueError):
        return False
    return is_holder and fields is not None and fields[0] in ("R", "S", "D")
