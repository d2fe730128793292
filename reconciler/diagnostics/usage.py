"""Measures processor time and memory: of this server, and of the processes of each resource."""

import os
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from reconciler.procfs import PROC, process_directories
from reconciler.runner import record as records


class _Process(NamedTuple):
    parent: int
    ticks: int  # with those of its children that have ended
    pages: int
    cgroups: list[str]


class Meter:
    """Measures usage since the previous measurement. `units` maps units to their resources."""

    def __init__(self, run_directory: Path, units: Mapping[str, str]) -> None:
        self._runners, self._units = run_directory / "runners", units
        self._at, self._ticks, self._server = 0.0, Counter[str](), (0, 0)
        self.measure()

    def measure(self) -> dict[str, Any]:
        ticks, pages, count = Counter[str](), Counter[str](), Counter[str]()
        for name, process in self._by_resource(dict(_processes())):
            ticks[name] += process.ticks
            pages[name] += process.pages
            count[name] += 1
        now, (idle, total) = time.monotonic(), _server_ticks()
        one_core = (now - self._at) * os.sysconf("SC_CLK_TCK")
        resources = {
            name: {
                "cpu": 100 * max(0, ticks[name] - self._ticks[name]) / one_core,
                "memory": pages[name] * os.sysconf("SC_PAGE_SIZE"),
                "processes": count[name],
            }
            for name in count
        }
        busy = 1 - (idle - self._server[0]) / max(1, total - self._server[1])
        self._at, self._ticks, self._server = now, ticks, (idle, total)
        rows = map(str.split, (PROC / "meminfo").read_text().splitlines())
        memory = {row[0]: int(row[1]) * 1024 for row in rows}
        return {
            "cpu": 100 * busy,
            "load": os.getloadavg()[0],
            "memory": memory["MemTotal:"] - memory["MemAvailable:"],
            "memory_total": memory["MemTotal:"],
            "uptime_s": time.clock_gettime(time.CLOCK_BOOTTIME),
            "resources": resources,
        }

    def _by_resource(self, processes: Mapping[int, _Process]) -> Iterator[tuple[str, _Process]]:
        children = defaultdict(list)
        for pid, process in processes.items():
            children[process.parent].append(pid)
            if unit := next((name for name in process.cgroups if name in self._units), None):
                yield self._units[unit], process
        for directory in self._runners.glob("*/"):
            with suppress(OSError, ValueError):
                record = records.read(str(directory))
                if record is not None and records.is_alive(record.holder):
                    below = children.pop(record.holder.pid, [])
                    while below:
                        pid = below.pop()
                        below += children.pop(pid, [])
                        yield record.name, processes[pid]


def _processes() -> Iterator[tuple[int, _Process]]:
    for place in process_directories():
        with suppress(OSError, IndexError):  # it has ended meanwhile
            fields = (place / "stat").read_bytes().rpartition(b")")[2].split()
            cgroups = (place / "cgroup").read_text().replace("\n", "/").split("/")
            ticks = sum(map(int, fields[11:15]))
            yield int(place.name), _Process(int(fields[1]), ticks, int(fields[21]), cgroups)


def _server_ticks() -> tuple[int, int]:
    """Return the idle and the total CPU time of this server, in clock ticks."""
    ticks = [int(word) for word in (PROC / "stat").read_text().split(maxsplit=9)[1:9]]
    return ticks[3] + ticks[4], sum(ticks)
