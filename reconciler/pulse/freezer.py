"""Freezes and thaws one entry of the kill list. `freezing` calls it.

Frozen processes keep their state and their connections, but answer nothing. A floating address is
removed: otherwise the kernel would still accept connections for it, and answer ARP requests.
"""

import os
import signal
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from reconciler.pulse.family import descendants, members, start_of, stat_fields, write_control
from reconciler.pulse.rtnetlink import delete_address, restore_address

_ROUNDS = 20  # limit for processes that fork while they are being stopped


def freeze(entry: Mapping[str, Any]) -> str:
    """Freeze a kill list entry. Return an error message, or "" on success.

    This is called repeatedly for as long as the entry must stay frozen.
    """
    return _try(entry, frozen=True)


def thaw(entry: Mapping[str, Any]) -> str:
    """Thaw a kill list entry. Return an error message, or "" on success."""
    return _try(entry, frozen=False)


def is_frozen(entry: Mapping[str, Any]) -> bool:
    """Return whether a kill list entry is a frozen cgroup. Other kinds of entry yield False."""
    if entry["kind"] != "cgroup":
        return False
    folder = entry["path"].removesuffix("/cgroup.kill")
    try:
        with open(f"{folder}/cgroup.freeze", encoding="ascii") as file:
            return file.read().strip() == "1"
    except OSError:
        return False


def _try(entry: Mapping[str, Any], *, frozen: bool) -> str:
    try:
        if entry["kind"] == "address":
            change = delete_address if frozen else restore_address
            change(entry["address"], entry["interface"])
        elif entry["kind"] == "cgroup":
            _set_cgroup(entry["path"].removesuffix("/cgroup.kill"), frozen=frozen)
        elif start_of(entry["pid"]) == entry["start_time"]:
            # A workload stops first and resumes last, so that it does not fork or exit in between.
            workload = [] if entry.get("holder", True) else [entry["pid"]]
            if frozen:
                _signal(workload, frozen=True)
            _signal_family(entry["pid"], frozen=frozen)
            if not frozen:
                _signal(workload, frozen=False)
    except (OSError, ValueError) as error:
        return str(error)
    return ""


def _set_cgroup(folder: str, *, frozen: bool) -> None:
    if not os.path.isdir(folder):
        return
    try:
        write_control(f"{folder}/cgroup.freeze", "1" if frozen else "0")
    except FileNotFoundError:  # kernels before 5.2
        for _ in range(_ROUNDS):
            if not _signal(members(folder), frozen=frozen):
                return


def _signal_family(holder: int, *, frozen: bool) -> None:
    """Freeze or thaw all descendants of a process supervisor.

    The supervisor itself keeps running, because the agent sends it requests.
    """
    for _ in range(_ROUNDS):
        if not _signal(list(descendants(holder)), frozen=frozen):
            return


def _signal(pids: list[int], *, frozen: bool) -> bool:
    """Suspend the processes if `frozen`, else resume them. Return whether any had to be changed."""
    wanted = [pid for pid in pids if (stat_fields(pid)[:1] == ["T"]) is not frozen]
    # A process in disk I/O or vfork has not stopped yet. Only SIGCONT discards its pending SIGSTOP.
    for pid in wanted if frozen else pids:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGSTOP if frozen else signal.SIGCONT)
    return bool(wanted)
