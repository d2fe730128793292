"""Finds processes by pid, start time, ancestry and cgroup, for `emergency` and `freezer`."""

import os
from collections.abc import Iterator


def stat_fields(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat from the state on, or [] if there is no such process."""
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
            return file.read().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return []


def start_of(pid: int) -> int | None:
    """Return the start time, which distinguishes a process from a later one with the same pid."""
    fields = stat_fields(pid)
    return int(fields[19]) if len(fields) > 19 else None


def descendants(root: int) -> Iterator[int]:
    """Yield the living processes below `root`, without zombies."""
    parents: dict[int, int] = {}
    for name in os.listdir("/proc"):
        if name.isdigit():
            fields = stat_fields(int(name))
            if len(fields) > 1 and fields[0] not in "ZX":
                parents[int(name)] = int(fields[1])
    below = {root}
    grew = True
    while grew:
        found = {pid for pid, parent in parents.items() if parent in below} - below
        below |= found
        grew = bool(found)
    yield from below - {root}


def members(folder: str) -> list[int]:
    """Return the processes of a cgroup, without those of the cgroups below it."""
    with open(f"{folder}/cgroup.procs", encoding="ascii") as file:
        return [int(line) for line in file]


def write_control(path: str, text: str) -> None:
    """Write to an existing control file of the kernel. Never create one."""
    descriptor = os.open(path, os.O_WRONLY)
    try:
        os.write(descriptor, text.encode())
    finally:
        os.close(descriptor)
