"""Warns when a database keeps files outside the disks of its group. It changes nothing."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence

from reconciler.decide.local.user_ids import working_on
from reconciler.decide.records.readiness import ReadinessWarning
from reconciler.decide.snapshot import Specs
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from specs.resource import Resource

FilesOutside = Callable[[Sequence[str], Sequence[str]], Awaitable[Sequence[str] | None]]
"""Finds database files outside a group's disks, given its resources and mount points.

It returns None if the group has no database.
"""

NAMED_PATHS = 3


async def no_database(_resources: Sequence[str], _disks: Sequence[str]) -> None:
    """Report that the group has no database. This is the default `FilesOutside` callback."""


class DatabaseFiles:
    """Tracks which database files lie outside the disks of each group mounted on this server.

    The findings are keyed by the group's first disk.
    """

    def __init__(self, state: AgentState, files_outside: FilesOutside) -> None:
        self._state, self._files_outside = state, files_outside
        self._found: dict[str, Sequence[str]] = {}
        self._failures = Counter[str]()

    def warnings(self, resource: str) -> tuple[ReadinessWarning, ...]:
        if not (paths := self._found.get(resource)):
            return ()
        text = (
            "a failover would lose database files that are not on a disk of the group: "
            f"{_named(paths)}; move them there"
        )
        return (ReadinessWarning(code="database-files-outside", text=text),)

    async def look(self, specs: Specs) -> None:
        with_disks = [(r.spec.group, name) for name, r in specs.resources.items() if _points(r)]
        snapshot = self._state.snapshot() if with_disks else None
        if with_disks and snapshot is None:
            return
        first = {
            group: name
            for group, name in sorted(with_disks, reverse=True)
            if snapshot is not None and working_on(snapshot, group, name) == snapshot.me
        }
        self._found = {name: paths for name, paths in self._found.items() if name in first.values()}
        await asyncio.gather(*(self._look(specs, group, name) for group, name in first.items()))

    async def _look(self, specs: Specs, group: str, disk: str) -> None:
        resources, events = specs.resources_of(group), self._state.events
        points = [point for resource in resources.values() for point in _points(resource)]
        try:
            paths = await self._files_outside(list(resources), points)
        except (HostError, OSError) as error:
            self._failures[disk] += 1
            if self._failures[disk] == 2:  # a single check may fail because the group stops
                events.emit("database_files_unknown", group=group, resource=disk, reason=str(error))
            return
        self._failures.pop(disk, None)
        if paths is None:
            return  # the files of a stopped database are still where they were
        before, self._found[disk] = self._found.get(disk), paths
        # Once only: the names of logs change all the time.
        if paths and not before:
            events.emit("database_files_outside", group=group, resource=disk, paths=_named(paths))
        elif before and not paths:
            events.emit("database_files_on_disk", group=group, resource=disk)


def _points(resource: Resource) -> list[str]:
    return [use.name for use in resource.spec.uses() if use.is_mount_point]


def _named(paths: Sequence[str]) -> str:
    named = ", ".join([*paths[:NAMED_PATHS], *["..."] * (len(paths) > NAMED_PATHS)])
    return named.encode(errors="replace").decode()  # a file's name need not be UTF-8
