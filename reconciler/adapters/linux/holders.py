"""The agent's client for process supervisors (holders), which it gets from a fork server.

Used by `runners`, which decides what the supervisors do.
"""

import asyncio
import os
import signal
import socket
from collections import deque
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from reconciler import children, json_lines, syscalls
from reconciler.ports.host import HostError
from reconciler.runner.record import Process, identify

DEATH_TIMEOUT_S = 5.0
LINE_LIMIT = 1 << 20
_CONTROL = 3


class Gone(HostError):
    """Raised when a process supervisor has closed its connection to the agent."""


class Line:
    """A connection that carries one JSON object per line over a stream socket.

    `holder` is the supervisor process at the other end, once known.
    """

    def __init__(self, connection: socket.socket) -> None:
        connection.setblocking(False)
        self._socket = connection
        self.holder: Process | None = None
        self._buffer, self._lines = json_lines.LineBuffer(LINE_LIMIT), deque[bytes]()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        at: TracebackType | None,
    ) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def send_now(self, message: dict[str, Any]) -> None:
        """Send a short message without yielding to other tasks."""
        try:
            self._socket.send(json_lines.encode(message))
        except OSError as error:
            raise Gone("the process supervisor has exited") from error

    async def send(self, message: dict[str, Any]) -> None:
        loop = asyncio.get_running_loop()
        try:
            await loop.sock_sendall(self._socket, json_lines.encode(message))
        except OSError as error:
            raise Gone("the process supervisor has exited") from error

    async def receive(self) -> dict[str, Any]:
        loop = asyncio.get_running_loop()
        try:
            while not self._lines:
                data = await loop.sock_recv(self._socket, 65536)
                if not data:
                    raise Gone("the process supervisor has exited")
                self._lines += self._buffer.feed(data)
            return json_lines.decode(self._lines.popleft())
        except OSError as error:
            raise Gone("the process supervisor has exited") from error
        except ValueError as error:  # as good as gone: what it holds is ended without its help
            raise Gone(f"the process supervisor sent an invalid message: {error}") from error

    async def hand_over(self, job: dict[str, Any]) -> None:
        """Send a new supervisor its job. Close the connection if it does not report ready."""
        try:
            await self.send({"job": job})
            ready = checked(await self.receive())
            self.holder = Process(int(ready["pid"]), int(ready["start"]))
        except BaseException:  # also if cancelled: the holder must end
            self.close()
            raise

    async def kill_holder(self) -> None:
        """Kill the supervisor, and return when it is dead."""
        if self.holder is not None and kill(self.holder):
            await dead(self.holder.pid)


class ForkServer:
    """The process that forks supervisors for this agent.

    It is started when it is first needed, and again whenever it is gone.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._control: socket.socket | None = None
        self._pid: int | None = None
        self._ended: set[int] = set()  # killed children that were not reaped yet
        self.generation = 0  # counts the processes that were started

    def start(self) -> None:
        """Start the fork server unless it is running. Raises `HostError`."""
        if self._control is None:
            self._spawn()

    def holder(self) -> Line:
        """Return a connection to a new supervisor in its own session.

        The supervisor waits for a job, and exits if the connection is closed before that.
        """
        ours, theirs = socket.socketpair()
        with theirs:
            try:
                self._ask_for_holder(theirs)
            except BaseException:  # nobody else closes this end
                ours.close()
                raise
        return Line(ours)

    def replace(self, generation: int) -> None:
        """Kill a dead or hanging fork server, unless that `generation` was already replaced."""
        if generation == self.generation:
            self.close()

    def close(self) -> None:
        """Kill the fork server. A graceful stop is avoided: it could hang and is not needed."""
        control, self._control = self._control, None
        pid, self._pid = self._pid, None
        if control is not None:
            control.close()
        if pid is not None:
            os.kill(pid, signal.SIGKILL)  # safe: our child was not reaped yet
            self._ended.add(pid)
        self._reap()

    def _reap(self) -> None:
        for pid in tuple(self._ended):
            if os.waitpid(pid, os.WNOHANG)[0] == pid:
                self._ended.discard(pid)

    def _ask_for_holder(self, theirs: socket.socket) -> None:
        self.start()
        for last in (False, True):
            if self._control is None:
                raise HostError("the fork server was closed while it was starting")
            try:
                socket.send_fds(self._control, [b"h"], [theirs.fileno()])
            except OSError as error:
                self.close()
                if last:
                    raise HostError(f"can't start a runner: {error.strerror}") from error
                self._spawn()
            else:
                return

    def _spawn(self) -> None:
        self._reap()
        self.generation += 1
        self._root.mkdir(parents=True, exist_ok=True, mode=0o700)
        ours, theirs = socket.socketpair()
        log = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        actions: list[tuple[int, ...] | tuple[int, int, str, int, int]] = [
            (os.POSIX_SPAWN_DUP2, theirs.fileno(), _CONTROL),
            (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
            (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0),
            (os.POSIX_SPAWN_OPEN, 2, str(self._root / "errors.log"), log, 0o600),
        ]
        try:
            self._pid = syscalls.spawn_in_session(
                children.command("reconciler.runner"),
                children.environment(os.defpath),
                file_actions=actions,
                setsigmask=(),
                setsigdef=(signal.SIGPIPE, signal.SIGXFSZ),
            )
        except OSError as error:
            ours.close()
            raise HostError(f"can't start a runner: {error.strerror}") from error
        finally:
            theirs.close()
        ours.setblocking(False)
        self._control = ours


def checked(answer: dict[str, Any]) -> dict[str, Any]:
    """Return a supervisor's answer unchanged, or raise `HostError` if it reports an error."""
    if "error" in answer:
        raise HostError(str(answer["error"]))
    return answer


def kill(process: Process) -> bool:
    """Send SIGKILL to exactly this process. Return False if it is gone already."""
    try:
        descriptor = syscalls.pidfd_open(process.pid)
    except OSError:
        return False
    try:
        # Check this after the descriptor was opened, so that the number cannot belong to another
        # process.
        if identify(process.pid) != process:
            return False
        syscalls.pidfd_send_signal(descriptor, signal.SIGKILL)
    except OSError:
        return False
    finally:
        os.close(descriptor)
    return True


async def dead(pid: int) -> None:
    """Return when the process is dead, or after `DEATH_TIMEOUT_S`."""
    try:
        descriptor = syscalls.pidfd_open(pid)
    except ProcessLookupError:
        return
    loop = asyncio.get_running_loop()
    ended: asyncio.Future[None] = loop.create_future()
    loop.add_reader(descriptor, settle, ended)
    try:
        await asyncio.wait([ended], timeout=DEATH_TIMEOUT_S)
    finally:
        loop.remove_reader(descriptor)
        os.close(descriptor)


def settle(waiter: asyncio.Future[None]) -> None:
    """Resolve the future `waiter`, unless it is already done."""
    if not waiter.done():
        waiter.set_result(None)
