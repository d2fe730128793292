"""Reads and writes a supervisor's state file, and identifies processes despite PID reuse.

The supervisor writes the state file. The agent (`adapters.linux.runners`) reads it, even if that
agent was started after the supervisor.
"""

import json
import os
from dataclasses import dataclass

from reconciler.files import replace_file

RECORD = "runner.json"
SOCKET = "socket"
LOCK = "lock"
LOG = "output.log"
EMPTIED = "emptied"

STARTING, RUNNING, STOPPING, EXITED = "starting", "running", "stopping", "exited"
TOKEN_VARIABLE = "CLUSTERCTL_RUNNER"  # noqa: S105 - a mark in the environment, not a secret


@dataclass(frozen=True)
class Process:
    """A process id with its start time, which together are unique.

    The start time is field 22 of /proc/<pid>/stat.
    """

    pid: int
    start: int


@dataclass(frozen=True)
class Record:
    """The saved state of one workload.

    `exit_code` is negative if a signal killed the workload. `token` is a value in the environment
    of the workload's processes, by which they can be found.
    """

    name: str
    epoch: int
    state: str
    token: str
    holder: Process
    main: Process | None = None
    exit_code: int | None = None
    cgroup: str | None = None
    started_wall: float | None = None
    schema: int = 1


def read(directory: str) -> Record | None:
    """Read a supervisor's state file; None if there is none. Raises `ValueError` if it is damaged.

    Raises `ValueError` if it is unreadable.
    """
    try:
        with open(os.path.join(directory, RECORD)) as file:
            content = json.load(file)
    except (FileNotFoundError, NotADirectoryError):
        return None
    try:
        content["holder"] = Process(**content["holder"])
        content["main"] = Process(**content["main"]) if content["main"] else None
        return Record(**content)
    except (TypeError, KeyError) as error:
        raise ValueError(f"the supervisor's state file is unreadable: {error}") from error


def write(directory: str, record: Record) -> None:
    """Replace the record atomically, with mode 0600."""
    replace_file(os.path.join(directory, RECORD), json.dumps(record, default=vars))


def note_emptied(directory: str, record: Record) -> None:
    """Record that the last process of this run has exited. Raises `OSError`.

    This is stored in a separate file, because older agents refuse a record with a new field.
    """
    replace_file(os.path.join(directory, EMPTIED), record.token)


def is_emptied(directory: str, record: Record) -> bool:
    """Return whether the workload is recorded as having no processes left."""
    if record.state != EXITED or (record.cgroup and os.path.exists(record.cgroup)):
        return False
    try:
        with open(os.path.join(directory, EMPTIED), "rb") as file:
            return file.read() == record.token.encode()
    except OSError:
        return False


def identify(pid: int) -> Process | None:
    """Return the process with this PID and its start time, or None if it is gone or a zombie."""
    fields = stat_fields(pid)
    if fields is None or fields[0] in ("Z", "X"):
        return None
    return Process(pid, int(fields[19]))


def is_alive(process: Process | None) -> bool:
    return process is not None and identify(process.pid) == process


def stat_fields(pid: int) -> list[str] | None:
    """Return the fields of /proc/<pid>/stat from the third on, or None if there is no such process.

    Index 0 is the state, 1 the parent, 3 the session, and 19 the start time.
    """
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            return file.read().rpartition(b")")[2].decode().split()
    except (FileNotFoundError, ProcessLookupError):
        return None
