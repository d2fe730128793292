"""Finds a resource's running processes and cgroups from its description (`Footprint`)."""

import os
import stat
import time
from contextlib import suppress
from pathlib import Path

from reconciler import patience
from reconciler.adapters.linux.command import run
from reconciler.ports.host import HostError
from reconciler.pulse.family import start_of, stat_fields
from reconciler.runner import cgroup

TIMEOUT_S = 10.0
WRITTEN_WITHIN_S = 60.0
CLOCK_SLACK_S = 1.0


def pid_in(path: str) -> int | None:
    """Return the process named in a PID file, unless the file is stale.

    The file may be from an earlier boot, or from another server if it is on the group's disk. Its
    number then belongs to an unrelated process.
    """
    try:
        file = Path(path).lstat()
        if not stat.S_ISREG(file.st_mode):
            return None
        with Path(path).open("rb") as opened:
            pid = int(opened.readline(32))
        entry = Path(f"/proc/{pid}")
        user = int((entry / "status").read_text().partition("\nUid:")[2].split()[0])
        is_beside = (entry / "cwd").samefile(Path(path).parent)
    except (OSError, ValueError, IndexError):
        return None
    ticks = start_of(pid)
    if ticks is None or file.st_uid not in (0, user) or _is_above_us(pid):
        return None
    age_s = time.clock_gettime(time.CLOCK_BOOTTIME) - ticks / os.sysconf("SC_CLK_TCK")
    delay_s = file.st_mtime - (time.time() - age_s)
    return pid if delay_s >= -CLOCK_SLACK_S and (delay_s <= WRITTEN_WITHIN_S or is_beside) else None


def _is_above_us(pid: int) -> bool:
    at = os.getpid()
    while at not in (0, pid):
        at = int((stat_fields(at) or ["", "0"])[1])
    return at == pid or pid == 1


async def container_pid(program: str, name: str) -> int | None:
    command = (program, "container", "inspect", "--format", "{{.State.Pid}}", name)
    patience.extend(TIMEOUT_S + 1.0)
    code, output = await run(command, TIMEOUT_S)
    last = "".join(output.split()[-1:])
    return int(last) if code == 0 and last.isdigit() and int(last) > 1 else None


async def stop_container(program: str, name: str, grace_s: float) -> bool:
    """Stop a container through its engine. Return whether that took all of `grace_s` seconds."""
    seconds, began = max(1, round(grace_s)), time.monotonic()
    patience.extend(seconds + 2 * TIMEOUT_S)
    with suppress(HostError):  # the caller ends the processes that are left
        await run((program, "stop", "-t", str(seconds), name), seconds + TIMEOUT_S)
    return time.monotonic() - began >= seconds


async def unit_cgroups(units: list[str]) -> list[str]:
    if not units or (top := cgroup.top()) is None:
        return []
    command = ("systemctl", "show", "--property=ControlGroup", "--value", "--", *units)
    _, output = await run(command, TIMEOUT_S, limit=2**16)
    return [top + path for path in output.split() if path.startswith("/") and path != "/"]
