"""Starts a supervisor: receives its job, prepares it, and runs it when the agent says so.

`fork_server.py` forks the supervisor. The agent (`adapters.linux.runners`) sends {"job": ...} on
the control socket. If the agent's permit is valid, it then sends {"go": time}. If the agent
disconnects before that, nothing is left behind. A spare supervisor gets {"load": ...} before its
job.
"""

import fcntl
import os
import signal
import socket
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NoReturn

from reconciler import json_lines
from reconciler.runner import cgroup, launch
from reconciler.runner import record as records
from reconciler.runner.holder import CLIENT_LIMIT, Holder
from reconciler.runner.output import CHUNK, OutputLog

CONTROL = 3
GO_FRESH_S = 0.1
"""The maximum age of a go message. The sender of an older one may have lost its permit."""

JOB_LIMIT = 16 << 20
"""A spec has a million characters at most; JSON may need twelve bytes for one."""


class Refused(Exception):
    """Raised when the supervisor refuses to start a workload. The message is sent to the agent."""


def _messages(control: socket.socket) -> Iterator[dict[str, Any]]:
    """Yield the agent's messages. Exit this process if the agent has closed the connection."""
    lines = json_lines.LineBuffer(JOB_LIMIT)
    while data := control.recv(CHUNK):
        yield from map(json_lines.decode, lines.feed(data))
    raise SystemExit(0)


def _prepare(job: dict[str, Any], wake: int) -> Holder:
    """Prepare everything for starting a workload, and return the supervisor that will run it.

    Everything that can fail is done here, before the agent sends `go`. Raises `Refused` or
    `LaunchError`.
    """
    directory = str(job["directory"])
    os.makedirs(directory, mode=0o700, exist_ok=True)
    os.chdir(directory)  # a unix socket's path is limited to 107 bytes
    lock = os.open(records.LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise Refused("another supervisor process already runs this resource") from None
    with suppress(FileNotFoundError):
        os.unlink(records.SOCKET)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    listener.setblocking(False)
    listener.bind(records.SOCKET)
    listener.listen(CLIENT_LIMIT)
    who = launch.identity(job["user"], job["group"])
    launch.become_subreaper()
    me = records.identify(os.getpid())
    if me is None:
        raise Refused("/proc is not readable")
    token = f"{job['name']}-{os.urandom(8).hex()}"
    output = os.pipe2(os.O_CLOEXEC)
    os.set_blocking(output[0], False)
    return Holder(
        job=job,
        record=records.Record(
            name=job["name"],
            epoch=job["epoch"],
            state=records.STARTING,
            token=token,
            holder=me,
            cgroup=cgroup.create(f"clusterctl.{token}"),
        ),
        listener=listener,
        lock=lock,
        wake=wake,
        log=OutputLog(
            job["log"], job["log_limit_bytes"], job.get("log_files", 1), job.get("secrets", ())
        ),
        output=output,
        who=who,
    )


def _start_on_go(holder: Holder, control: socket.socket, words: Iterator[dict[str, Any]]) -> None:
    """Wait for the agent's `go` message, and then start the workload.

    A `go` message that is too old is refused, and the refusal states its age.
    """
    while True:
        late = time.monotonic() - float(next(words)["go"])
        if late <= GO_FRESH_S:
            break
        json_lines.try_send(control, {"late": late})
    holder.start()
    json_lines.try_send(control, {"started": holder.record.main.pid if holder.record.main else 0})


def _detach() -> int:
    """Restore normal scheduling and close inherited descriptors.

    Return the descriptor from which signals can be read.
    """
    os.closerange(CONTROL + 1, 1 << 20)
    os.set_inheritable(CONTROL, False)
    os.umask(0o077)
    with suppress(OSError):  # refused in some containers; it runs all the same
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, 0)
    read, write = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    signal.set_wakeup_fd(write, warn_on_full_buffer=False)
    for number in (signal.SIGCHLD, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    return read


def main() -> NoReturn:
    """Supervise one workload until it has ended. Return 0 unless it could not be started."""
    wake = _detach()
    holder: Holder | None = None
    with socket.socket(fileno=CONTROL) as control:
        words = _messages(control)
        while "load" in (word := next(words)):
            launch.read_ahead(*word["load"])
            json_lines.try_send(control, {"loaded": True})
        job = word["job"]
        try:
            holder = _prepare(job, wake)
            me = holder.record.holder
            json_lines.try_send(control, {"ready": True, "pid": me.pid, "start": me.start})
            _start_on_go(holder, control, words)
        except (Refused, launch.LaunchError, OSError) as error:
            json_lines.try_send(control, {"error": str(error)})
            raise SystemExit(1) from None
        finally:
            if holder is not None and holder.record.main is None:
                holder.discard()
    holder.run()
    raise SystemExit(0)
