"""Finds processes that left their supervisor's cgroup, as `su` and `systemd-run --scope` do.

A stop still terminates such processes, because they remain descendants of the runner. Freezing the
cgroup does not affect them.
"""

import asyncio
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress

from reconciler.ports.processes import FoundProcess
from reconciler.procfs import process_directories
from reconciler.pulse.family import members, stat_fields
from reconciler.runner.record import Record, is_alive

INTERVAL_S = 5.0
AFTER_CHANGE_S = 0.5


class Escapes:
    """Scans for escaped processes in the background, so that the kill list never waits for it."""

    def __init__(self) -> None:
        self._found: Mapping[str, list[FoundProcess]] = {}
        self._scan: asyncio.Future[dict[str, list[FoundProcess]]] | None = None
        self._records: Sequence[Record] | None = None
        self._due = 0.0

    async def of(self, records: Sequence[Record]) -> Mapping[str, list[FoundProcess]]:
        """Return the processes that the last scan found outside their cgroup, by resource."""
        now = time.monotonic()
        if self._records is None:  # the previous agent's entries must not drop off the list
            self._found = await asyncio.to_thread(escaped, records)
        if records != self._records:
            self._records, self._due = records, min(max(self._due, now), now + AFTER_CHANGE_S)
        if self._scan is not None and self._scan.done():
            self._found, self._scan = self._scan.result(), None
        if self._scan is None and records and now > self._due:
            self._due = now + INTERVAL_S
            self._scan = asyncio.get_running_loop().run_in_executor(None, escaped, records)
        return {one.name: self._found[one.name] for one in records if one.name in self._found}


def escaped(records: Sequence[Record]) -> dict[str, list[FoundProcess]]:
    """Return each supervisor's topmost descendants that are outside its cgroup."""
    children: dict[int, list[FoundProcess]] = defaultdict(list)
    with suppress(OSError):
        for entry in process_directories() if records else ():
            fields = stat_fields(int(entry.name))
            if len(fields) > 19 and fields[0] not in "ZX":
                children[int(fields[1])].append(FoundProcess(int(entry.name), int(fields[19])))
    found: dict[str, list[FoundProcess]] = {}
    for record in records:
        with suppress(OSError):  # it has ended meanwhile
            if not record.cgroup or not is_alive(record.holder):
                continue
            inside, waiting = set(members(record.cgroup)), list(children[record.holder.pid])
            while waiting:
                if (one := waiting.pop()).pid in inside:
                    waiting += children[one.pid]
                else:
                    found.setdefault(record.name, []).append(one)
    return found
