"""Kills this server's workloads and removes their addresses, at once and without the agent.

`process` calls this when the dead-man switch fires. The agent registers beforehand what must be
killed or removed.

Entries (JSON objects in the list of `register-kill`):

    {"kind": "cgroup", "path": "/sys/fs/cgroup/.../cgroup.kill"}
    {"kind": "pid", "pid": 123, "start_time": 4567}      start_time: field 22 of /proc/PID/stat
    {"kind": "address", "address": "10.77.2.100/24", "interface": "eth1"}

An entry may have `"policy": "stop"` (see `deadman`; the default is `keep`). A process is ended with
all its descendants. If its start time differs, the pid belongs to another process by now.

A cgroup may have `"block"`: a file that is created first, and keeps systemd from starting the
killed units again for a socket, a timer or `Restart=`. An entry with `"link"` only removes that
path of a raw device, so that no program can open the device any more.
"""

import os
import signal
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from reconciler.pulse.family import descendants, members, start_of, stat_fields, write_control
from reconciler.pulse.rtnetlink import delete_address

_ROUNDS = 20  # limit for processes that fork while they are being killed


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of killing one kill list entry. `error` is empty if it is certainly gone."""

    entry: str
    error: str = ""


def check_entry(entry: Mapping[str, Any]) -> None:
    """Raise `ValueError` for a malformed kill list entry, which could not be killed later."""
    wanted: dict[str, tuple[tuple[str, type], ...]] = {
        "cgroup": (("path", str),),
        "pid": (("pid", int), ("start_time", int)),
        "address": (("address", str), ("interface", str)),
    }
    fields = wanted.get(str(entry.get("kind")))
    known = entry.get("policy", "keep") in ("keep", "stop")
    if (
        fields is None
        or not known
        or any(not isinstance(entry.get(name), kind) for name, kind in fields)
    ):
        raise ValueError(f"the kill list has an invalid entry: {dict(entry)}")


def end_all(entries: Sequence[Mapping[str, Any]]) -> list[Outcome]:
    """Kill or remove every entry of the kill list, even if some fail.

    Addresses go first: clients use them to reach the services, and they are removed fastest.
    """
    ordered = sorted(entries, key=lambda entry: entry["kind"] != "address")
    return [_end(entry) for entry in ordered]


def is_over(entry: Mapping[str, Any]) -> bool:
    """Return whether a kill list entry is certainly gone: it has no process or address left."""
    try:
        if entry["kind"] == "address":
            delete_address(entry["address"], entry["interface"])
            return True
        if entry["kind"] == "cgroup":
            return _is_empty(entry["path"].removesuffix("/cgroup.kill"))
        return start_of(entry["pid"]) != entry["start_time"] or stat_fields(entry["pid"])[0] in "ZX"
    except (OSError, ValueError, IndexError):
        return False


def _is_empty(folder: str) -> bool:
    if not os.path.isdir(folder):
        return True
    try:
        with open(f"{folder}/cgroup.events", encoding="ascii") as events:
            return "populated 0" in events.read()
    except FileNotFoundError:
        return not members(folder)


def _end(entry: Mapping[str, Any]) -> Outcome:
    kind = entry["kind"]
    try:
        if kind == "address":
            delete_address(entry["address"], entry["interface"])
            return Outcome(f"address {entry['address']} on {entry['interface']}")
        if link := entry.get("link"):
            with suppress(FileNotFoundError):
                os.unlink(link)
            return Outcome(f"path {link}")
        if kind == "cgroup":
            try:
                if block := entry.get("block"):
                    os.close(os.open(block, os.O_WRONLY | os.O_CREAT, 0o600))
            finally:
                _end_cgroup(entry["path"])
            return Outcome(f"cgroup {entry['path']}")
        _end_process(entry["pid"], entry["start_time"])
        return Outcome(f"pid {entry['pid']}")
    except (OSError, ValueError) as error:
        return Outcome(f"{kind} {entry.get('path') or entry.get('pid') or ''}".strip(), str(error))


def _end_cgroup(path: str) -> None:
    folder = path.removesuffix("/cgroup.kill")
    if not os.path.isdir(folder):
        return
    try:
        write_control(f"{folder}/cgroup.kill", "1")
    except FileNotFoundError:  # kernels before 5.14 and version 1 hierarchies
        _end_members(folder)
    # The command that stops the service runs in the same cgroup, and must not be frozen there.
    with suppress(FileNotFoundError):
        write_control(f"{folder}/cgroup.freeze", "0")


def _end_members(folder: str) -> None:
    for _ in range(_ROUNDS):
        pids = members(folder)
        if not pids:
            return
        for pid in pids:
            _kill(pid)
    raise OSError(f"processes of {folder} keep reappearing after being killed")


def _end_process(pid: int, start_time: int) -> None:
    if start_of(pid) != start_time:
        return
    # Stop it first, so that it cannot start new processes. Kill it last: it adopts its orphans, so
    # they remain below it and are found.
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGSTOP)
    for _ in range(_ROUNDS):
        family = list(descendants(pid))
        if not family:
            break
        for child in family:
            _kill(child)
    if start_of(pid) == start_time:
        _kill(pid)


def _kill(pid: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)
