"""Counts running processes by their command line or name, and waits for one to end."""

import asyncio
import os
import pwd
import re
from collections.abc import Mapping
from contextlib import ExitStack
from typing import Any

from reconciler import syscalls
from reconciler.probe.answer import Answer, bad, good, unknown
from reconciler.probe.result import Result, found
from reconciler.runner.record import stat_fields

COMMAND_LIMIT = 4096
"""Maximum bytes of a command line that are searched, to bound the time of the pattern match."""

_NAME_BYTES = 15
_LAST_DESCRIPTOR = 256
"""Waiting for exits is only an optimisation, so it leaves most descriptors to probes."""


async def probe(settings: Mapping[str, Any], timeout_s: float) -> Answer:
    """Count processes by command line. Settings: pattern, minimum, user_ids (None: all users)."""
    del timeout_s
    pattern = re.compile(str(settings["pattern"]))
    minimum = int(settings.get("minimum", 1))
    pids = sorted(pid for pid in _pids() if pattern.search(_command(pid)))
    if len(pids) >= minimum:
        return good(f"{len(pids)} found: {', '.join(map(str, pids[:5]))}")
    return bad(f"{len(pids)} found, {minimum} wanted")


async def by_name(settings: Mapping[str, Any], _timeout_s: float) -> Answer:
    """Count processes by name, and output the first PIDs.

    Settings: name, minimum, maximum, user.
    """
    name, user, minimum = settings["name"], settings.get("user"), settings["minimum"]
    try:
        uid = None if not user else int(user) if user.isdecimal() else pwd.getpwnam(user).pw_uid
    except KeyError:
        return found(Result.MISCONFIGURED, f"there is no user {user}")
    states = {pid: stat_fields(pid) for pid in _pids() if _is_named(pid, name, uid)}
    stopped = [pid for pid, fields in states.items() if fields and fields[0] == "T"]
    pids = sorted(pid for pid, fields in states.items() if fields and fields[0] not in "TZX")
    count, output = f"{name}: {len(pids)} running", " ".join(map(str, pids[:20]))
    if len(pids) < minimum:
        halted = f", {len(stopped)} stopped by a signal" if stopped else ""
        return found(Result.DOWN, f"{count}{halted}, but the minimum is {minimum}", output)
    if settings.get("maximum") and len(pids) > settings["maximum"]:
        return found(Result.DEGRADED, f"{count}, but the maximum is {settings['maximum']}", output)
    return found(Result.OK, count, output)


def _is_named(pid: int, name: str, uid: int | None) -> bool:
    wanted = name.encode()
    try:
        with open(f"/proc/{pid}/comm", "rb", buffering=0) as file:
            if file.read(64)[:-1] != wanted[:_NAME_BYTES]:
                return False
        if uid is not None and os.stat(f"/proc/{pid}").st_uid != uid:
            return False
    except OSError:
        return False
    # The whole of a long name is in the command line; that of a script follows its interpreter.
    return len(wanted) <= _NAME_BYTES or name in map(os.path.basename, _command(pid).split()[:3])


async def until_exit(settings: Mapping[str, Any], _timeout_s: float) -> Answer:
    """Wait until one of the processes in the setting `pids` has exited, then return a result."""
    loop, ended = asyncio.get_running_loop(), asyncio.Event()
    with ExitStack() as opened:
        for pid in settings["pids"]:
            try:
                handle = syscalls.pidfd_open(pid)
            except ProcessLookupError:
                return good()
            opened.callback(os.close, handle)
            if handle > _LAST_DESCRIPTOR:
                return unknown("the limit of processes that can be watched for an exit is reached")
            loop.add_reader(handle, ended.set)
            opened.callback(loop.remove_reader, handle)
        await ended.wait()
    return good()


def _pids() -> list[int]:
    own = {os.getpid(), os.getppid()}
    pids = (int(name) for name in os.listdir("/proc") if name.isdigit())
    return [pid for pid in pids if pid not in own]


def _command(pid: int) -> str:
    """Return the command line; empty for a kernel thread, a zombie or an exited process."""
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as file:
            return (
                file.read(COMMAND_LIMIT).rstrip(b"\0").replace(b"\0", b" ").decode(errors="replace")
            )
    except OSError:
        return ""
