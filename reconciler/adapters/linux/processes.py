"""Finds and ends processes that no runner holds (`ports.processes.Processes`)."""

import asyncio
import os
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from signal import SIGKILL

from reconciler.ports.host import HostError
from reconciler.ports.processes import FoundProcess
from reconciler.pulse.family import descendants, stat_fields
from reconciler.runner.record import TOKEN_VARIABLE
from reconciler.runner.tree import KILL_LIMIT_S, signal_all

POLL_S = 0.05
_MARKS = (f"{TOKEN_VARIABLE}=".encode(), b"CLUSTER_EPOCH=")
_COMM_BYTES = 15


class LinuxProcesses:
    """Reads /proc in a thread: the arguments of a process that waits for a disk can block."""

    async def running(self, command: Sequence[str]) -> tuple[FoundProcess, ...]:
        return await asyncio.to_thread(lambda: tuple(_running(command)))

    async def end(self, found: Sequence[FoundProcess], signal: int, grace_s: float) -> bool:
        family = _with_descendants(found)
        signal_all(_alive(found), signal)
        deadline = time.monotonic() + grace_s
        if await _gone(found, deadline):
            signal_all(_alive(family), signal)
            if await _gone(family, deadline):
                return False
        family = _with_descendants(family)
        signal_all(_alive(family), SIGKILL)
        if not await _gone(family, time.monotonic() + KILL_LIMIT_S):
            raise HostError(f"processes {sorted(_alive(family))} survive SIGKILL")
        return True


def identify(pid: int, cwd: str = "") -> FoundProcess | None:
    """Return the process unless it has ended."""
    fields = stat_fields(pid)
    is_alive = len(fields) > 19 and fields[0] not in "ZX"
    return FoundProcess(pid, int(fields[19]), cwd) if is_alive else None


def _running(command: Sequence[str]) -> Iterator[FoundProcess]:
    program, arguments = command[0], [os.fsencode(word) for word in command[1:]]
    name, own = os.fsencode(Path(program).name), _namespaces(Path("/proc/self"))
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended meanwhile
            words = (entry / "cmdline").read_bytes().split(b"\0")[:-1]
            at = len(words) - len(command)
            if at < 0 or words[at + 1 :] != arguments or words[at].rpartition(b"/")[2] != name:
                continue
            cwd = (entry / "cwd").readlink()
            called = os.fsdecode(words[at])
            if "/" in called and program.startswith("/") and not (cwd / called).samefile(program):
                continue
            if at and not _interprets(entry, name, words[0], cwd / called):
                continue
            marked = any(
                v.startswith(_MARKS) for v in (entry / "environ").read_bytes().split(b"\0")
            )
            found = identify(int(entry.name), str(cwd))
            if found is not None and not marked and _namespaces(entry) == own:
                yield found


def _interprets(entry: Path, name: bytes, first: bytes, script: Path) -> bool:
    """Return whether the process runs the script. An editor has it as its argument, too."""
    if (entry / "comm").read_bytes().rstrip(b"\n") == name[:_COMM_BYTES]:
        return True
    if not script.is_file():
        return False
    with script.open("rb") as file:
        line = file.readline(256)
    programs = [word.rpartition(b"/")[2] for word in line[2:].split()]
    return line.startswith(b"#!") and first.rpartition(b"/")[2] in programs


def _namespaces(entry: Path) -> tuple[Path, ...]:
    return tuple((entry / "ns" / kind).readlink() for kind in ("pid", "net"))


def _alive(found: Sequence[FoundProcess]) -> set[int]:
    return {one.pid for one in found if identify(one.pid, one.cwd) == one}


def _with_descendants(found: Sequence[FoundProcess]) -> list[FoundProcess]:
    below = {pid for root in _alive(found) for pid in descendants(root)}
    return [*found, *filter(None, map(identify, below))]


async def _gone(found: Sequence[FoundProcess], deadline: float) -> bool:
    while _alive(found):
        if time.monotonic() >= deadline:
            return False
        await asyncio.sleep(POLL_S)
    return True
