"""Finds and terminates processes that the agent does not supervise (`ports.processes`)."""

import asyncio
import os
import pwd
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from signal import SIGKILL

from reconciler.adapters.linux import enclosures, unmanaged
from reconciler.adapters.linux.atomic_file import json_files, read_json, write_json
from reconciler.adapters.linux.container_clients import clients_of, has_engine
from reconciler.adapters.linux.escapes import Escapes
from reconciler.adapters.linux.footprints import container_pid, pid_in, stop_container, unit_cgroups
from reconciler.ports.domains import Domains
from reconciler.ports.host import HostError
from reconciler.ports.processes import Footprint, FoundProcess
from reconciler.ports.units import Units
from reconciler.procfs import PROC, ProcPath, process_directories
from reconciler.pulse.family import descendants, stat_fields
from reconciler.runner import cgroup
from reconciler.runner.record import TOKEN_VARIABLE, Record
from reconciler.runner.tree import KILL_LIMIT_S, signal_all

POLL_S = 0.05
GATHER_S = 0.02
CLIENTS_S = 2.0
NO_ENGINE_S = 1.0
"""Cache time for a missing container engine.

The search is frequent, and takes many system calls.
"""
_MARKS = (f"{TOKEN_VARIABLE}=".encode(), b"CLUSTER_EPOCH=")
_COMM_BYTES = 15
_Table = dict[bytes, list[tuple[ProcPath, list[bytes]]]]
"""Processes and their arguments, by the base name of the last argument."""


@dataclass(frozen=True, slots=True)
class Outside:
    """The processes and containers of a resource that run outside its supervisor's cgroup."""

    processes: tuple[FoundProcess, ...] = ()
    cgroups: tuple[str, ...] = ()
    containers: tuple[tuple[str, str], ...] = ()
    pid_files: tuple[str, ...] = ()
    is_adopted: bool = False
    enclosures: tuple[str, ...] = ()


class LinuxProcesses:
    """Finds and terminates processes on this server.

    It reads /proc in a thread, because reading the command line of a process that waits for a disk
    can block.
    """

    def __init__(
        self,
        run_directory: Path,
        units: Units,
        domains: Domains,
        record_of: Callable[[str], Record | None],
    ) -> None:
        self._directory, self._units, self._domains = run_directory / "outside", units, domains
        self._record_of, self._escapes = record_of, Escapes()
        self._next_scan: asyncio.Task[_Table] | None = None
        self._seen: dict[tuple[str, str], FoundProcess] = {}
        self._children: dict[str, list[FoundProcess]] = {}  # of adopted processes, when last seen
        self._guarded: dict[str, list[str]] = {}
        self._no_engine_until = float("-inf")
        self._tracked = {path.stem: _read(path) for path in json_files(self._directory)}

    async def outside(self, records: Sequence[Record]) -> list[tuple[str, Outside]]:
        """Return each resource's processes and containers that are outside its supervisor's cgroup.

        The kill list must include them in addition to the cgroups.
        """
        escaped = await self._escapes.of(records)
        return [*self._tracked.items(), *((n, Outside(tuple(p))) for n, p in escaped.items())]

    async def track(
        self, resource: str, footprint: Footprint, also: Sequence[FoundProcess] = ()
    ) -> None:
        footprint = self._own(resource, footprint)
        units = [part for unit in footprint.units for part in await self._units.active_parts(unit)]
        cgroups, found = await unit_cgroups(units), await self._locate(footprint)
        # A running container must stay on the kill list when its engine does not respond.
        old = self._tracked.get(resource, Outside())
        known = (*old.processes, *found, *(replace(one, cwd="") for one in also))
        alive = tuple(one for one in dict.fromkeys(known) if identify(one.pid) == one)
        places = tuple(sorted({*old.cgroups, *cgroups}))
        new = replace(old, processes=alive, cgroups=places, containers=footprint.containers)
        if new != old:
            self._record(resource, new)
        if units and self._guarded.get(resource) != units:
            await self._units.guard(resource, units)
            self._guarded[resource] = units
        if old.is_adopted and (restarted := {one.pid for one in found if one not in old.processes}):
            named = {await asyncio.to_thread(pid_in, path) for path in footprint.pid_files}
            pids = [pid for pid in restarted if pid in named]
            await self._enclose(
                resource, await asyncio.to_thread(unmanaged.find, resource, "", pids)
            )

    async def unmanaged(
        self, resource: str, instance: str, footprint: Footprint
    ) -> tuple[FoundProcess, ...]:
        named = [one.pid for one in await self._locate(Footprint(pid_files=footprint.pid_files))]
        pids = await asyncio.to_thread(unmanaged.find, resource, instance, named)
        return tuple(filter(None, map(identify, pids)))

    async def follow(
        self, resource: str, pid_files: Sequence[str], found: Sequence[FoundProcess]
    ) -> None:
        pids = {one.pid for one in found}
        named = [(path, await asyncio.to_thread(pid_in, path)) for path in pid_files]
        own = tuple(path for path, pid in named if pid in pids)
        old = self._tracked.get(resource, Outside())
        self._record(resource, replace(old, pid_files=own, is_adopted=True))
        await self._enclose(resource, sorted(pids))
        await self.note_children(resource)

    def can_enclose(self, found: Sequence[FoundProcess]) -> bool:
        return all(cgroup.directory_of(one.pid) or not _alive([one]) for one in found)

    async def _enclose(self, resource: str, pids: Sequence[int]) -> None:
        supervised = self._record_of(resource)
        for pid in pids:
            place, old = enclosures.place_for(resource, pid), self._tracked.get(resource, Outside())
            if place is None and identify(pid):
                raise HostError(f"process {pid} is in no writable cgroup (v2)")
            if place is None or not old.is_adopted or (supervised and place == supervised.cgroup):
                continue
            if place not in old.enclosures:  # first, so that a restarted agent knows it
                self._record(resource, replace(old, enclosures=(*old.enclosures, place)))
            await asyncio.to_thread(enclosures.fill, place, pid)

    async def kill_enclosed(self, resource: str) -> bool:
        return await enclosures.empty(self._tracked.get(resource, Outside()).enclosures)

    def followed(self, resource: str) -> Footprint | None:
        found = self._tracked.get(resource, Outside())
        return Footprint(pid_files=found.pid_files) if found.is_adopted else None

    async def note_children(self, resource: str) -> None:
        if not (before := self._tracked.get(resource, Outside())).is_adopted:
            return
        enclosed = filter(None, map(identify, enclosures.members(before.enclosures)))
        known = (*before.processes, *self._children.get(resource, ()), *enclosed)
        family, tops = await asyncio.to_thread(_family, known)
        if not (old := self._tracked.get(resource, Outside())).is_adopted:
            return  # it was stopped or released meanwhile
        self._children[resource] = family
        # The kill list names only the topmost ones, because each entry costs a scan of /proc.
        if orphans := tuple(one for one in tops if one not in old.processes):
            self._record(resource, replace(old, processes=(*old.processes, *orphans)))

    def has_container_engine(self) -> bool:
        return has_engine()

    async def container_clients(self, resource: str) -> tuple[tuple[str, ...], ...]:
        if (now := time.monotonic()) < self._no_engine_until:
            return ()
        if not has_engine():
            self._no_engine_until = now + NO_ENGINE_S
            return ()
        held = self._record_of(resource) or self._units.claims().get(resource)
        try:
            async with asyncio.timeout(CLIENTS_S):
                return await asyncio.to_thread(clients_of, held) if held else ()
        except TimeoutError:
            return ()  # those that were found before stay tracked

    async def stop_containers(self, resource: str, footprint: Footprint, grace_s: float) -> bool:
        was_killed = False
        for program, name in self._own(resource, footprint).containers:
            if await self._locate(Footprint(containers=((program, name),))):
                was_killed |= await stop_container(program, name, grace_s)
        return was_killed

    def _own(self, resource: str, footprint: Footprint) -> Footprint:
        """Return a resource's process description without the containers of other resources.

        Groups with anti-affinity may use the same container name.
        """
        if not footprint.containers:
            return footprint
        taken = {one for outside in self._tracked.values() for one in outside.containers}
        taken -= set(self._tracked.get(resource, Outside()).containers)
        return replace(
            footprint, containers=tuple(c for c in footprint.containers if c not in taken)
        )

    def _record(self, resource: str, new: Outside) -> None:
        self._tracked[resource] = new
        content = {
            "processes": [[one.pid, one.start] for one in new.processes],
            "cgroups": new.cgroups,
            "containers": new.containers,
            "pid_files": new.pid_files,
            "is_adopted": new.is_adopted,
            "enclosures": new.enclosures,
        }
        try:
            write_json(self._directory / f"{resource}.json", content)
        except OSError as error:
            raise HostError(f"{self._directory} cannot be written: {error.strerror}") from error

    async def remaining(self, resource: str, footprint: Footprint) -> tuple[FoundProcess, ...]:
        with suppress(HostError):  # a full disk must not fail a stop, and they are known anyway
            await self.note_children(resource)
        found = list(self._tracked.get(resource, Outside()).processes)
        # After a failed start, a pid file may still be the previous owner's.
        found += await self._locate(replace(self._own(resource, footprint), pid_files=()))
        return tuple(one for one in dict.fromkeys(found) if identify(one.pid) == one)

    def forget(self, resource: str) -> None:
        self._guarded.pop(resource, None)
        self._children.pop(resource, None)
        self._units.unguard(resource)
        if (old := self._tracked.pop(resource, None)) is not None:
            for place in old.enclosures:
                cgroup.remove(place)  # unless it has processes, which an adoption finds there
            with suppress(OSError):  # it was never written
                (self._directory / f"{resource}.json").unlink()

    async def _locate(self, footprint: Footprint) -> list[FoundProcess]:
        pids = [self._domains.pid(domain) for domain in footprint.domains]
        pids += [await asyncio.to_thread(pid_in, path) for path in footprint.pid_files]
        for program, name in footprint.containers:
            if shutil.which(program) is not None:
                pids.append(await self._container_pid(program, name))
        return [found for pid in pids if pid is not None and (found := identify(pid))]

    async def _container_pid(self, program: str, name: str) -> int | None:
        """Return the PID of a container's main process.

        A cached PID is used while that process lives, so this works even if the container engine
        hangs.
        """
        self._seen = {key: one for key, one in self._seen.items() if identify(one.pid) == one}
        try:
            pid = await container_pid(program, name)
        except HostError:
            if (seen := self._seen.get((program, name))) is None:
                raise
            return seen.pid
        if pid is not None and (found := identify(pid)):
            self._seen[program, name] = found
        return pid

    async def running(self, command: Sequence[str]) -> tuple[FoundProcess, ...]:
        if self._next_scan is None:
            self._next_scan = asyncio.create_task(self._scan())
        table = await asyncio.shield(self._next_scan)
        listed = table.get(os.fsencode(command[-1]).rpartition(b"/")[2])
        return await asyncio.to_thread(lambda: tuple(_running(command, listed))) if listed else ()

    async def _scan(self) -> _Table:
        """Return the process table, scanning /proc once for all concurrent callers.

        No caller gets a table that was read before its call.
        """
        try:
            await asyncio.sleep(GATHER_S)
        finally:
            self._next_scan = None
        return await asyncio.to_thread(_table)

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


def _read(path: Path) -> Outside:
    content = read_json(path) or {}
    processes = (FoundProcess(pid, start) for pid, start in content.get("processes", ()))
    containers = tuple((program, name) for program, name in content.get("containers", ()))
    paths = {key: tuple(content.get(key, ())) for key in ("cgroups", "pid_files", "enclosures")}
    is_adopted = bool(content.get("is_adopted"))
    return Outside(tuple(processes), containers=containers, is_adopted=is_adopted, **paths)


def identify(pid: int, cwd: str = "") -> FoundProcess | None:
    """Return a description of the process with this PID, or None if it has exited."""
    fields = stat_fields(pid)
    is_alive = len(fields) > 19 and fields[0] not in "ZX"
    return FoundProcess(pid, int(fields[19]), cwd) if is_alive else None


def _table() -> _Table:
    found: _Table = {}
    for entry in process_directories():
        with suppress(OSError):  # it has ended meanwhile
            if words := (entry / "cmdline").read_bytes().split(b"\0")[:-1]:
                found.setdefault(words[-1].rpartition(b"/")[2], []).append((entry, words))
    return found


def _running(
    command: Sequence[str], listed: list[tuple[ProcPath, list[bytes]]]
) -> Iterator[FoundProcess]:
    program, arguments = command[0], [os.fsencode(word) for word in command[1:]]
    name, own = os.fsencode(Path(program).name), _namespaces(PROC / "self")
    for entry, words in listed:
        with suppress(OSError):  # it has ended meanwhile
            at = len(words) - len(command)
            if at < 0 or words[at + 1 :] != arguments or words[at].rpartition(b"/")[2] != name:
                continue
            cwd = Path((entry / "cwd").readlink())
            called = os.fsdecode(words[at])
            if "/" in called and program.startswith("/") and not (cwd / called).samefile(program):
                continue
            if at and not _interprets(entry, name, words[0], cwd / called):
                continue
            variables = (entry / "environ").read_bytes().split(b"\0")
            marked = any(each.startswith(_MARKS) for each in variables)
            found = identify(int(entry.name), str(cwd))
            if found is not None and not marked and _namespaces(entry) == own:
                environment = dict(os.fsdecode(each).partition("=")[::2] for each in variables)
                yield replace(found, user=_user(entry), environment=environment)


def _user(entry: ProcPath) -> tuple[str, ...]:
    number = str(entry.stat().st_uid)
    try:
        return number, pwd.getpwuid(int(number)).pw_name
    except KeyError:
        return (number,)


def _interprets(entry: ProcPath, name: bytes, first: bytes, script: Path) -> bool:
    """Return whether the process executes the script, unlike an editor that only has it open."""
    if (entry / "comm").read_bytes().rstrip(b"\n") == name[:_COMM_BYTES]:
        return True
    if not script.is_file():
        return False
    with script.open("rb") as file:
        line = file.readline(256)
    programs = [word.rpartition(b"/")[2] for word in line[2:].split()]
    return line.startswith(b"#!") and first.rpartition(b"/")[2] in programs


def _namespaces(entry: ProcPath) -> tuple[str, ...]:
    return tuple((entry / "ns" / kind).readlink() for kind in ("pid", "net"))


def _alive(found: Sequence[FoundProcess]) -> set[int]:
    return {one.pid for one in found if identify(one.pid, one.cwd) == one}


def _with_descendants(found: Sequence[FoundProcess]) -> list[FoundProcess]:
    below = {pid for root in _alive(found) for pid in descendants(root)}
    return [*found, *filter(None, map(identify, below))]


def _family(known: Sequence[FoundProcess]) -> tuple[list[FoundProcess], list[FoundProcess]]:
    """Return the living processes with their descendants, and the topmost ones of them all."""
    pids = (int(entry.name) for entry in process_directories())
    parents = {pid: int(fields[1]) for pid in pids if len(fields := stat_fields(pid)) > 1}
    below = _alive(known)
    while more := {pid for pid, parent in parents.items() if parent in below} - below:
        below |= more
    family = list(filter(None, map(identify, sorted(below))))
    return family, [one for one in family if parents.get(one.pid) not in below]


async def _gone(found: Sequence[FoundProcess], deadline: float) -> bool:
    while _alive(found):
        if time.monotonic() >= deadline:
            return False
        await asyncio.sleep(POLL_S)
    return True
