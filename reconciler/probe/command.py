"""Runs one command as a probe. The command's exit code determines the result.

No child process outlives the command. Each command has a supervisor (the holder), which is a fork
of the probe process. The supervisor is a subreaper, so it inherits every orphan of the command. It
uses a separate cgroup where the server allows that. It also enforces its own deadline, so that
cleanup works even if the probe process dies.
"""

import asyncio
import os
import select
import signal
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NoReturn

from reconciler import syscalls
from reconciler.probe.answer import OUTPUT_LIMIT, Answer, bad, good, unknown
from reconciler.probe.result import Result, found, timed_out
from reconciler.runner import cgroup, launch, tree
from reconciler.runner.output import Concealer, OutputLog

FLOOD_LIMIT = 1024 * 1024
"""Maximum output in bytes. A command that writes more has failed."""

KILL_LIMIT_S = 5.0
CGROUP_PREFIX = "clusterctl.probe."
_MARGIN_S = 0.2
_CHUNK = 65536


async def probe(settings: Mapping[str, Any], timeout_s: float) -> Answer:
    """Run a command and return its result.

    Settings: command, environment, directory, user, success (exit codes), secrets (masked in all
    output), keep (bytes of output to return), input (standard input), and for scripts log: (path,
    size, older files). Output that goes to a log may be of any length.
    """
    limit = max(timeout_s - _MARGIN_S, timeout_s / 2)
    loop = asyncio.get_running_loop()
    ended: asyncio.Future[None] = loop.create_future()
    result, leash, pid = _fork_holder(settings, limit)
    said = bytearray()
    loop.add_reader(result, _read, result, said, ended)
    try:
        on_time, _ = await asyncio.wait({ended}, timeout=timeout_s)
    finally:
        try:
            os.close(leash)  # a holder that is still there kills its command now
            # The next action must not overlap this one, so the cleanup may outlast the timeout.
            await _reap(pid)
            with suppress(BlockingIOError):
                while not ended.done():
                    _read(result, said, ended)
        finally:
            loop.remove_reader(result)
            os.close(result)
    answer = _judge(bytes(said), settings, timeout_s)
    if on_time or answer.get("result") == Result.TIMEOUT:
        return answer
    # A late exit code does not count: a process that hangs in the kernel may have delayed it.
    return {**timed_out(timeout_s), "output": answer["output"]}


def _judge(said: bytes, settings: Mapping[str, Any], timeout_s: float) -> Answer:
    """Turn the supervisor's report into a probe result.

    The report's first line has a word and a number, such as `exited 0`. The rest is the last part
    of the command's output.
    """
    head, _, rest = said.partition(b"\n")
    word, _, number = head.decode(errors="replace").partition(" ")
    output = rest.decode(errors="replace")
    if word == "exited":
        code = int(number)
        if code in settings.get("success", [0]):
            return {**good(f"exit code {code}", code=code), "output": output}
        if code < 0:
            return bad(f"ended by signal {-code}", output)
        return bad(f"exit code {code}", output, code)
    if word == "timeout":
        reason = f"did not finish within {timeout_s:g} s; all its processes were killed"
        return found(Result.TIMEOUT, reason, output)
    if word == "unkillable":
        reason = f"did not finish within {timeout_s:g} s; a process survived SIGKILL"
        return found(Result.TIMEOUT, reason, output)
    if word == "flood":
        return bad(f"the command wrote more than {FLOOD_LIMIT} bytes and was killed", output)
    if word == "refused":
        return unknown(number)
    return unknown("the command's supervisor was killed")


def _read(result: int, said: bytearray, ended: "asyncio.Future[None]") -> None:
    data = os.read(result, _CHUNK)
    if data:
        said += data
    elif not ended.done():
        ended.set_result(None)


async def _reap(pid: int) -> None:
    """Wait for the supervisor to finish its cleanup, and kill it if that takes too long."""
    deadline = time.monotonic() + KILL_LIMIT_S + 2.0
    cancelled: asyncio.CancelledError | None = None
    while os.waitpid(pid, os.WNOHANG) == (0, 0):  # noqa: ASYNC222 - it does not block
        if time.monotonic() > deadline:
            os.kill(pid, signal.SIGKILL)
        try:
            await asyncio.sleep(0.002)
        except asyncio.CancelledError as error:
            cancelled = error  # deferred, or the supervisor would stay a zombie
    if cancelled is not None:
        raise cancelled


def _fork_holder(settings: Mapping[str, Any], limit_s: float) -> tuple[int, int, int]:
    """Fork the command's supervisor, and return (result pipe, stop pipe, PID).

    Closing the stop pipe stops the supervisor.
    """
    result, answer = os.pipe2(os.O_CLOEXEC)
    watched, leash = os.pipe2(os.O_CLOEXEC)
    pid = os.fork()
    if pid == 0:
        os.close(result)
        os.close(leash)
        _hold(settings, limit_s, answer, watched)
    os.close(answer)
    os.close(watched)
    os.set_blocking(result, False)
    return result, leash, pid


def _hold(settings: Mapping[str, Any], limit_s: float, answer: int, watched: int) -> NoReturn:
    """Supervise the command in the forked child. This never returns to the event loop."""
    place: str | None = None
    try:
        deadline = time.monotonic() + limit_s
        signal.set_wakeup_fd(-1)
        _close_all_but(answer, watched)
        launch.become_subreaper()
        place = cgroup.create(f"{CGROUP_PREFIX}{os.getpid()}")
        verdict, output = _run(settings, deadline, watched, place)
    except launch.LaunchTimeout:
        verdict, output = "timeout 0", b""
    except BaseException as error:  # noqa: BLE001 - this process must end here in any case
        verdict, output = f"refused {error}".replace("\n", " "), b""
    with suppress(BaseException):
        _kill_all(place)
        if verdict == "timeout 0" and _has_children():  # for example, in I/O on a hung disk
            verdict = "unkillable"
        _write_all(answer, verdict.encode() + b"\n" + output)
    os._exit(0)


def _write_all(answer: int, data: bytes) -> None:
    while data:
        data = data[os.write(answer, data) :]


def _close_all_but(*kept: int) -> None:
    """Close all inherited file descriptors except the given ones.

    An open copy of another command's stop pipe would prevent that command from being stopped.
    """
    last = 2
    for number in sorted(kept):
        os.closerange(last + 1, number)
        last = number
    os.closerange(last + 1, 1 << 16)


def _run(
    settings: Mapping[str, Any], deadline: float, watched: int, place: str | None
) -> tuple[str, bytes]:
    read, write = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    os.set_blocking(write, True)
    user = settings.get("user")
    output = _Output(settings)
    pid = launch.launch(
        [str(word) for word in settings["command"]],
        dict(settings.get("environment") or {}),
        str(settings.get("directory") or "/"),
        launch.identity(str(user) if user else None, None),
        write,
        place,
        _input(settings["input"]) if "input" in settings else None,
        timeout_s=max(0.0, deadline - time.monotonic()),
        cancel_on=(watched,),
    )
    os.close(write)
    child = syscalls.pidfd_open(pid)
    waited = [child, read, watched]
    while True:
        ready, _, _ = select.select(waited, [], [], max(0.0, deadline - time.monotonic()))
        if read in ready:
            data = os.read(read, _CHUNK)
            output.add(data)
            if not data:
                waited.remove(read)
            if output.total > FLOOD_LIMIT and output.log is None:
                return "flood 0", output.end()
        if child in ready and (read not in ready or read not in waited):
            code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
            return f"exited {code}", output.end()
        if watched in ready or time.monotonic() >= deadline:
            return "timeout 0", output.end()


def _input(text: str) -> int:
    """Return a descriptor from which the text can be read."""
    descriptor = syscalls.memfd_create("input")
    os.pwrite(descriptor, text.encode(), 0)
    return descriptor


class _Output:
    """Collects a command's output, with secrets masked.

    Only the last part is kept in memory. The whole output can be written to a log.
    """

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self.log = _open_log(settings)
        self.total = 0
        self._concealer = Concealer(settings.get("secrets", ()))
        self._kept, self._limit = b"", int(settings.get("keep", OUTPUT_LIMIT))

    def add(self, data: bytes) -> None:
        self.total += len(data)
        self._take(self._concealer.feed(data))

    def end(self) -> bytes:
        self._take(self._concealer.flush())
        return self._kept

    def _take(self, data: bytes) -> None:
        self._kept = (self._kept + data)[-self._limit :]
        if self.log is not None:
            self.log.write(data)


def _open_log(settings: Mapping[str, Any]) -> OutputLog | None:
    """Open the command's log file, or return None if none is set or it is not writable.

    An unwritable log does not prevent the command from running.
    """
    if not settings.get("log"):
        return None
    path, limit, older = settings["log"]
    with suppress(OSError):
        os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
        return OutputLog(path, int(limit), int(older))
    return None


def _kill_all(place: str | None) -> None:
    """Kill all descendants of this process, repeating until none is left."""
    deadline = time.monotonic() + KILL_LIMIT_S
    while time.monotonic() < deadline:
        if not _has_children():
            break
        if place is not None:
            cgroup.kill(place)
        tree.signal_all(tree.below(os.getpid()), signal.SIGKILL)
        time.sleep(0.002)
    if place is not None:
        cgroup.remove(place)


def _has_children() -> bool:
    """Reap exited children, and return whether any children remain.

    This process inherits every orphan of the command. If it has no children, no descendant of the
    command is left, and there is no need to scan all processes of the server.
    """
    try:
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    except ChildProcessError:
        return False
    return True
