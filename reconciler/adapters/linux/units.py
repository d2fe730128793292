"""The services that systemd manages on this server (`ports.units.Units`).

A unit of a resource gets a drop-in below /run. With it systemd does not restart the unit by itself,
and the unit finds the cluster's variables. The claim beside it tells the next agent of this boot
which resource started the unit, and at which epoch. It is written first and removed last.
"""

import asyncio
import os
from collections import OrderedDict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from dbus_fast import Variant

from reconciler.adapters.linux.atomic_file import json_files, read_json, write_json
from reconciler.adapters.linux.command import failed, run
from reconciler.adapters.linux.systemd_bus import (
    ANSWER_TIMEOUT_S,
    MANAGER,
    SYSTEMD,
    Refused,
    SystemdBus,
    Unreachable,
)
from reconciler.adapters.linux.unit_facts import (
    ENDS,
    cgroup_below,
    closest_service,
    ended,
    ended_with,
    last_words,
    path_of,
    read_shown,
    state_of,
    was_asked_to_stop,
)
from reconciler.files import replace_file
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.ports.host import HostError
from reconciler.ports.units import Obstacle, UnitClaim, UnitObstacle, UnitState, UnitView
from reconciler.runner import cgroup

DROP_IN = "zz-clusterctl.conf"
"""Drop-ins are read in the order of their names, whatever their directory: the last one wins."""

UNIT_DIRECTORY = Path("run/systemd/system")
UNIT_FILES = (
    Path("etc/systemd/system"),
    UNIT_DIRECTORY,
    Path("usr/local/lib/systemd/system"),
    Path("usr/lib/systemd/system"),
)
"""Where systemd finds units, below the root directory."""

RELOAD_TIMEOUT_S = 60.0
LOOK_EVERY_S = 1.0
"""A signal of systemd may be lost with the connection. Then the state is asked for this often."""
KILL_S = 5.0
JOURNAL_S = 2.0
JOURNAL_LOOKS = 4
JOURNAL_PAUSE_S = 0.1
KEPT_RESULTS = 100
MOST_STARTERS = 40
_NOT_LOADED = 5  # exit code of systemctl

_STARTERS = ("RequiredBy", "WantedBy", "BoundBy", "TriggeredBy")
_NEEDS = ("Requires", "BindsTo")
_SHOWN = ("ActiveState", "Job", "ControlGroup", *ENDS)


@dataclass(frozen=True, slots=True)
class SystemdPlaces:
    """Where this server's systemd is reached. `command` is what `systemctl` is run with."""

    bus: str = "unix:path=/run/dbus/system_bus_socket"
    units: Path = Path("/", UNIT_DIRECTORY)
    cgroups: Path | None = None  # found when needed
    command: tuple[str, ...] = ()


class LinuxUnits:
    """The units of this server. Nothing is connected before the first question about a unit."""

    def __init__(self, run_directory: Path, places: SystemdPlaces | None = None) -> None:
        self._places = places or SystemdPlaces()
        self._directory = run_directory / "units"
        self._bus = SystemdBus(self._places.bus, self._heard, self._wake_all)
        self._waiters: dict[str, set[asyncio.Future[None]]] = {}
        self._results: OrderedDict[str, str] = OrderedDict()
        self._reloading = asyncio.Lock()
        self._held: dict[str, int] = {}  # the connection on which systemd was told to

    def close(self) -> None:
        self._bus.close()

    @property
    def has_systemd(self) -> bool:
        """Whether this server runs systemd."""
        return self._places.units.is_dir()

    # -- claims ----------------------------------------------------------------------------------

    def claims(self) -> Mapping[str, UnitClaim]:
        found = {}
        for path in json_files(self._directory):
            content = read_json(path)
            try:
                known = content or {}
                found[path.stem] = UnitClaim(
                    str(known["unit"]), int(known["epoch"]), str(known.get("cgroup", ""))
                )
            except (KeyError, TypeError, ValueError):
                text = f"{path} cannot be read: which unit runs for {path.stem} is not known"
                raise HostError(text) from None
        return found

    def _claim(self, resource: str, claim: UnitClaim, variables: Mapping[str, str]) -> None:
        """Note what is started, before its start."""
        known = {"unit": claim.unit, "epoch": claim.epoch, "cgroup": claim.cgroup}
        try:
            write_json(self._directory / f"{resource}.json", known)
            replace_file(self.variables(resource), _environment_file(variables))
        except OSError as error:
            raise _not_noted(error) from error

    def _take_over(self, resource: str, unit: str) -> None:
        """Write the drop-in. One that is there already is not touched: systemd would ask people to
        have the units read again."""
        drop_in = self._drop_in(unit)
        text = _drop_in_text(resource, self.variables(resource))
        try:
            if not drop_in.exists() or drop_in.read_text() != text:
                drop_in.parent.mkdir(parents=True, exist_ok=True)
                replace_file(drop_in, text, mode=0o644)
        except OSError as error:
            raise _not_noted(error) from error

    async def disclaim(self, resource: str) -> None:
        claim = self.claims().get(resource)
        try:
            if claim is not None:
                # Its directory stays: systemd looks for units everywhere when one comes or goes.
                self._drop_in(claim.unit).unlink(missing_ok=True)
            self.variables(resource).unlink(missing_ok=True)
            (self._directory / f"{resource}.json").unlink(missing_ok=True)
        except OSError as error:
            raise HostError(f"the claim cannot be forgotten: {error.strerror}") from error
        if claim is not None and self._is_held(claim.unit):
            del self._held[claim.unit]
            await self._forget_unit(claim.unit)

    async def _forget_unit(self, unit: str) -> None:
        """Let systemd forget a stopped unit, and how it ended."""
        for member in ("ResetFailedUnit", "UnrefUnit"):
            with suppress(HostError):  # without a connection it is forgotten anyway
                await self._bus.call(member, "s", unit)

    def variables(self, resource: str) -> Path:
        """Return the file with the variables of what the resource starts."""
        return self._directory / f"{resource}.env"

    def _drop_in(self, unit: str) -> Path:
        return self._places.units / f"{unit}.d" / DROP_IN

    # -- looking ---------------------------------------------------------------------------------

    async def look(self, unit: str) -> UnitView:
        if not self.has_systemd:
            return UnitView(UnitState.INACTIVE)  # without systemd no unit can run
        try:
            return await self._look(unit)
        except Unreachable:
            return await self._look_by_command(unit)

    def is_absent(self, unit: str) -> bool:
        # systemd keeps this link from a unit's start to its end, also for one without processes.
        links = self._places.units.parent / "units"
        top = self._cgroup("/")
        if not top or not links.is_dir() or (links / f"invocation:{unit}").is_symlink():
            return False
        for _, folders, _ in os.walk(top):
            if unit in folders or f"_{unit}" in folders:  # names like a controller's are escaped
                return False
            folders[:] = [name for name in folders if name.endswith(".slice")]
        return True

    async def _look(self, unit: str) -> UnitView:
        ((found,),) = await self._bus.call("ListUnitsByNames", "as", [unit])
        _, _, _, active, _, _, path, _, job, _ = found
        state = state_of(active, job)
        if state is not UnitState.INACTIVE:
            return UnitView(state, doing=job)
        # Of a unit that nobody holds, systemd knows no end.
        is_known = self._is_held(unit) or active == "failed"
        facts = await self._facts(path, "Service", *(["Unit"] if is_known else []))
        left = len(_members(self._cgroup(facts["ControlGroup"])))
        if not is_known:
            return UnitView(state, left=left)
        if was_asked_to_stop(facts):
            missing = await self._missing_need(facts)
            if missing:
                return UnitView(state, ended=f"was stopped with {missing}", left=left)
            return UnitView(state, by_hand=True, left=left)
        return UnitView(state, ended=ended(facts), left=left)

    async def _look_by_command(self, unit: str) -> UnitView:
        """Ask `systemctl`, which reaches systemd without D-Bus."""
        names = f"--property={','.join(_SHOWN)}"
        code, output = await self._systemctl(ANSWER_TIMEOUT_S, "show", names, "--", unit)
        if code:
            raise failed("systemd cannot be reached", output)
        facts = read_shown(output)
        state = state_of(str(facts["ActiveState"]), "restart" if facts.get("Job") else "")
        if state is not UnitState.INACTIVE:
            return UnitView(state)
        left = len(_members(self._cgroup(str(facts["ControlGroup"]))))
        if was_asked_to_stop(facts):
            return UnitView(state, by_hand=True, left=left)
        return UnitView(state, ended=ended(facts), left=left)

    async def _systemctl(self, timeout_s: float, *words: str) -> tuple[int, str]:
        return await run((*self._places.command, "systemctl", *words), timeout_s, limit=4000)

    async def _missing_need(self, facts: Mapping[str, Any]) -> str:
        """Return a unit that this one cannot run without and that ended with it, or ""."""
        names = sorted({name for kind in _NEEDS for name in facts[kind]})
        if not names:
            return ""
        (units,) = await self._bus.call("ListUnitsByNames", "as", names)
        for name, _, _, active, _, _, path, *_ in units:
            if active in ("inactive", "failed") and ended_with(
                await self._bus.get(path, "Unit"), facts
            ):
                return str(name)
        return ""

    async def changed(self, unit: str) -> None:
        waiter = self._waiter(unit)
        try:
            await self._bus.listen(*_rules(unit))
            if any(claim.unit == unit for claim in self.claims().values()):
                await self._hold(unit)
            await waiter
        finally:
            self._forget(unit, waiter)

    async def facts(self, unit: str) -> dict[str, Any]:
        """Return everything that systemd knows of a service."""
        return await self._facts(path_of(unit), "Unit", "Service")

    async def signal(self, unit: str, number: int, whom: str = "main") -> None:
        """Send a signal to the unit's main process, or to all of its processes."""
        with suppress(Refused):  # it has just ended
            await self._bus.call("KillUnit", "ssi", unit, whom, number)

    async def run_beside(self, unit: str, command: Sequence[str], limit_s: float) -> int | None:
        """Run a command as the same user, with the same variables and directory as the unit.

        Return its exit code, or None if it did not end in time and was killed.
        """
        own, beside = await self.facts(unit), f"{unit.removesuffix('.service')}-stop.service"
        given = [
            ("Type", Variant("s", "oneshot")),
            ("ExecStartEx", Variant("a(sasas)", [[command[0], list(command), ["no-env-expand"]]])),
            ("EnvironmentFiles", Variant("a(sb)", own["EnvironmentFiles"])),
            ("AddRef", Variant("b", True)),
        ]
        kept = [(name, own[name]) for name in ("WorkingDirectory", "User", "Group") if own[name]]
        properties = [list(one) for one in (*given, *((n, Variant("s", v)) for n, v in kept))]
        try:
            async with asyncio.timeout(limit_s):
                await self._job("StartTransientUnit", beside, "replace", properties, [])
            facts = await self.facts(beside)
            return int(facts["ExecMainStatus"]) if facts["ExecMainCode"] else None
        except TimeoutError:
            return None
        finally:
            await self.stop(beside, 0.0)
            await self._forget_unit(beside)

    async def _facts(self, path: str, *interfaces: str) -> dict[str, Any]:
        """Return the properties of a unit's interfaces, asked for at the same time."""
        found = await asyncio.gather(*(self._bus.get(path, name) for name in interfaces))
        return {name: value for facts in found for name, value in facts.items()}

    async def _hold(self, unit: str) -> None:
        """Let systemd remember how the unit ends. It forgets a stopped unit that nobody holds."""
        if not self._is_held(unit):
            await self._bus.call("RefUnit", "s", unit)
            self._held[unit] = self._bus.connection

    def _is_held(self, unit: str) -> bool:
        return self._held.get(unit) == self._bus.connection

    def _cgroup(self, below: str) -> str:
        """Return the directory of a cgroup that systemd names, "" for none."""
        top = self._places.cgroups or cgroup.top()
        return f"{top}{below}" if below and top is not None else ""

    # -- obstacles -------------------------------------------------------------------------------

    async def obstacle(self, unit: str) -> UnitObstacle | None:
        if not self.has_systemd:
            return UnitObstacle(Obstacle.NO_SYSTEMD, unit)
        # Held meanwhile: systemd would read the unit again for each question.
        with suppress(Refused):  # it is missing or masked
            await self._bus.call("RefUnit", "s", unit)
        try:
            return await self._obstacle(unit, await self._facts(path_of(unit), "Unit", "Service"))
        finally:
            with suppress(HostError):
                await self._bus.call("UnrefUnit", "s", unit)

    async def _obstacle(self, unit: str, facts: Mapping[str, Any]) -> UnitObstacle | None:
        if facts["LoadState"] == "not-found":
            names = await asyncio.to_thread(self._services)
            return UnitObstacle(Obstacle.MISSING, closest_service(unit, names))
        if facts["LoadState"] == "masked":
            return UnitObstacle(Obstacle.MASKED, unit)
        if facts["LoadState"] != "loaded":
            return UnitObstacle(Obstacle.BROKEN, unit)
        if facts["Id"] != unit:
            return UnitObstacle(Obstacle.ALIAS, facts["Id"])
        if "/init.d/" in facts["SourcePath"]:
            return UnitObstacle(Obstacle.SYSV, unit)
        if starter := await self._starter_at_boot(unit, facts):
            return UnitObstacle(Obstacle.AT_BOOT, starter)
        if facts["Type"] == "oneshot" and not facts["RemainAfterExit"]:
            return UnitObstacle(Obstacle.ENDS, unit)
        return None

    def _services(self) -> set[str]:
        """Return the names of the services that have a file.

        systemd is not asked for them: it reads all of its units for that, and answers nobody
        meanwhile. On a busy server this takes so long that services cannot be stopped.
        """
        root = self._places.units.parents[len(UNIT_DIRECTORY.parts) - 1]
        return {path.name for below in UNIT_FILES for path in (root / below).glob("*.service")}

    async def _starter_at_boot(self, unit: str, facts: Mapping[str, Any]) -> str:
        """Return the unit that starts this one at boot, maybe itself, or ""."""
        seen, waiting = {unit}, [unit]
        while waiting and len(seen) <= MOST_STARTERS:
            name = waiting.pop(0)
            found = facts if name == unit else await self._bus.get(path_of(name), "Unit")
            if str(found["UnitFileState"]).startswith("enabled"):
                return name
            if name.endswith(".target") and found["ActiveState"] == "active":
                return name
            starters = sorted({starter for kind in _STARTERS for starter in found[kind]} - seen)
            seen.update(starters)
            waiting += starters
        return ""

    # -- starting --------------------------------------------------------------------------------

    async def start(
        self, unit: str, resource: str, variables: Mapping[str, str], permit: Permit
    ) -> None:
        permit.check()
        self._claim(resource, UnitClaim(unit, permit.epoch), variables)
        self._take_over(resource, unit)
        try:
            below = await self._make_known(resource, unit)
            claim = UnitClaim(unit, permit.epoch, self._cgroup(below))
            self._claim(resource, claim, variables)
            result = await self._job("StartUnit", unit, check=permit.check)
        except PermitExpired:
            await self.disclaim(resource)
            raise
        await self._end_if_late(resource, unit, permit)
        if result != "done":
            reason = await self._why_not_started(unit, result)
            output = await self.last_output(unit)
            raise HostError(f"{unit} {reason}{last_words(output)}", output)

    async def start_transient(
        self,
        unit: str,
        resource: str,
        properties: Sequence[tuple[str, Variant]],
        variables: Mapping[str, str],
        permit: Permit,
    ) -> str:
        """Claim and start a unit that exists for this run only. Return the job's result."""
        permit.check()
        place = self._cgroup(cgroup_below("system.slice", unit))
        self._claim(resource, UnitClaim(unit, permit.epoch, place), variables)
        given = [list(one) for one in (*properties, ("AddRef", Variant("b", True)))]
        try:
            result = await self._job(
                "StartTransientUnit", unit, "replace", given, [], check=permit.check
            )
        except PermitExpired:
            await self.disclaim(resource)
            raise
        self._held[unit] = self._bus.connection
        await self._end_if_late(resource, unit, permit)
        return result

    async def _end_if_late(self, resource: str, unit: str, permit: Permit) -> None:
        if not permit.is_valid():
            await self.stop(unit, 0.0)
            await self.disclaim(resource)
            permit.check()

    async def last_output(self, unit: str) -> str:
        """Return the end of what the unit wrote to the journal since its last start, or ""."""
        try:
            facts = await self._bus.get(path_of(unit), "Unit")
            # Not by the run's id: the journal does not know that of a program that ended at once.
            since = f"--since=@{facts['InactiveExitTimestamp'] // 1_000_000}"
            options = ("--quiet", "--no-pager", "--output=cat", "--lines=30", since)
            words = (*self._places.command, "journalctl", *options, f"_SYSTEMD_UNIT={unit}")
            for _ in range(JOURNAL_LOOKS):
                code, output = await run(words, JOURNAL_S, limit=4000)
                if output or code:
                    break
                await asyncio.sleep(JOURNAL_PAUSE_S)  # it may still be on its way
        except HostError:
            return ""
        return "" if code else output

    async def _make_known(self, resource: str, unit: str) -> str:
        """Let systemd read the drop-in, unless it has. Return the cgroup that the unit will have.

        A unit that was not loaded is read with it now. Otherwise systemd reads all units again.
        """
        await self._hold(unit)
        facts = await self._bus.get(path_of(unit), "Service")
        if not self._is_known(facts, resource):
            async with self._reloading:
                facts = await self._bus.get(path_of(unit), "Service")
                if not self._is_known(facts, resource):  # no other start had them read meanwhile
                    await self._bus.call("Reload", timeout_s=RELOAD_TIMEOUT_S)
                    facts = await self._bus.get(path_of(unit), "Service")
        if not self._is_known(facts, resource):
            raise HostError(f"systemd does not apply {self._drop_in(unit)}")
        return cgroup_below(facts["Slice"], unit)

    def _is_known(self, facts: Mapping[str, Any], resource: str) -> bool:
        """Return whether systemd leaves restarts to the cluster, and knows the variables."""
        files = [name for name, _ in facts["EnvironmentFiles"]]
        return facts["Restart"] == "no" and str(self.variables(resource)) in files

    async def _why_not_started(self, unit: str, result: str) -> str:
        match result:
            case "dependency":
                return "was not started: a unit that it needs failed"
            case "canceled":
                return "was not started: somebody cancelled it"
            case "skipped" | "assert":
                return "was not started: a condition in its file does not hold"
            case "timeout":
                return "was not ready within its own TimeoutStartSec"
        view = await self.look(unit)
        return view.ended or f"was not started: {result}"

    # -- stopping --------------------------------------------------------------------------------

    async def stop(self, unit: str, grace_s: float) -> None:
        try:
            await self._stop(unit, grace_s)
        except Unreachable:
            # Without D-Bus, too, a stop must work: one that fails costs the server.
            await self._stop_by_command(unit, grace_s)

    async def _stop_by_command(self, unit: str, grace_s: float) -> None:
        """Let `systemctl` stop the unit."""
        try:
            code, output = await self._systemctl(max(grace_s, 1.0), "stop", "--", unit)
        except HostError:
            await self._systemctl(KILL_S, "kill", "--signal=KILL", "--", unit)
            code, output = await self._systemctl(KILL_S, "stop", "--", unit)
        if code not in (0, _NOT_LOADED):
            raise failed(f"{unit} cannot be stopped", output)
        for claim in self.claims().values():
            if claim.unit == unit:
                await _end_all_in(claim.cgroup, unit)

    async def _stop(self, unit: str, grace_s: float) -> None:
        view = await self.look(unit)
        if view.state is not UnitState.INACTIVE:
            # During a shutdown the unit waits for us to give its group away: do not wait for that.
            mode = "ignore-dependencies" if view.doing == "stop" else "replace"
            result = await self._stop_or_kill(unit, grace_s, mode)
            if result != "done":
                raise HostError(f"systemd could not stop {unit}: {result}")
            view = await self.look(unit)
        if view.state is not UnitState.INACTIVE:
            raise HostError(f"{unit} was started again while it was stopped")
        if view.left:
            # As with `KillMode=process`: it may still write.
            facts = await self._bus.get(path_of(unit), "Service")
            await _end_all_in(self._cgroup(facts["ControlGroup"]), unit)

    async def _stop_or_kill(self, unit: str, grace_s: float, mode: str) -> str:
        stopping = asyncio.ensure_future(self._job("StopUnit", unit, mode))
        try:
            done, _ = await asyncio.wait({stopping}, timeout=grace_s)
            if not done:
                with suppress(Refused):  # it ended meanwhile
                    await self._bus.call("KillUnit", "ssi", unit, "all", 9)
                done, _ = await asyncio.wait({stopping}, timeout=KILL_S)
            if not done:
                raise HostError(f"{unit} does not end, although it was killed")
            return stopping.result()
        finally:
            stopping.cancel()
            await asyncio.wait({stopping})

    # -- jobs ------------------------------------------------------------------------------------

    async def _job(
        self,
        member: str,
        unit: str,
        mode: str = "replace",
        *more: object,
        check: Callable[[], None] | None = None,
    ) -> str:
        """Ask systemd to start or stop the unit. Return the result once it is done, as "done"."""
        await self._bus.listen(*_rules(unit))
        signature = "ssa(sv)a(sa(sv))" if more else "ss"
        (job,) = await self._bus.call(member, signature, unit, mode, *more, check=check)
        while job not in self._results:
            waiter = self._waiter(unit)
            try:
                told, _ = await asyncio.wait({waiter}, timeout=LOOK_EVERY_S)
            finally:
                self._forget(unit, waiter)
            if not told and not await self._is_queued(unit, job):
                return self._results.pop(job, "done")  # its signal was lost: the state will tell
        return self._results.pop(job)

    async def _is_queued(self, unit: str, job: str) -> bool:
        """Return whether systemd still works on the job, or cannot be asked."""
        try:
            ((found,),) = await self._bus.call("ListUnitsByNames", "as", [unit])
        except HostError:
            await asyncio.sleep(LOOK_EVERY_S / 10)
            return True
        return bool(found[9] == job)

    # -- signals ---------------------------------------------------------------------------------

    def _heard(self, path: str, member: str, content: list[Any]) -> None:
        if member == "JobRemoved":
            _, job, unit, result = content
            self._results[job] = result
            while len(self._results) > KEPT_RESULTS:
                self._results.popitem(last=False)
            self._wake(unit)
        elif member == "PropertiesChanged":
            for unit in [unit for unit in self._waiters if path_of(unit) == path]:
                self._wake(unit)

    def _waiter(self, unit: str) -> "asyncio.Future[None]":
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.setdefault(unit, set()).add(waiter)
        return waiter

    def _forget(self, unit: str, waiter: "asyncio.Future[None]") -> None:
        waiters = self._waiters.get(unit, set())
        waiters.discard(waiter)
        if not waiters:
            self._waiters.pop(unit, None)

    def _wake(self, unit: str) -> None:
        for waiter in self._waiters.get(unit, ()):
            if not waiter.done():
                waiter.set_result(None)

    def _wake_all(self) -> None:
        """Let everybody look again: signals may have been lost."""
        for unit in tuple(self._waiters):
            self._wake(unit)


def _members(place: str) -> set[int]:
    """Return the processes in a cgroup. Raises `HostError`."""
    try:
        return cgroup.members(place)
    except OSError as error:
        raise HostError(f"the processes in {place} cannot be seen: {error.strerror}") from error


async def _end_all_in(place: str, unit: str) -> None:
    """Kill what is left in the cgroup of a unit. Return when nothing is."""
    end = asyncio.get_running_loop().time() + KILL_S
    while pids := _members(place):
        if not cgroup.kill(place):
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(pid, 9)
        if asyncio.get_running_loop().time() > end:
            named = ", ".join(map(str, sorted(pids)))
            raise HostError(f"processes of {unit} do not end: {named}")
        await asyncio.sleep(0.01)


def _rules(unit: str) -> tuple[str, str]:
    """Return what D-Bus is asked to pass on of a unit: its changes, and the ends of its jobs."""
    sender = f"type='signal',sender='{SYSTEMD}'"
    return (
        f"{sender},path='{path_of(unit)}',member='PropertiesChanged'",
        f"{sender},path='{MANAGER}',member='JobRemoved',arg2='{unit}'",
    )


def _not_noted(error: OSError) -> HostError:
    return HostError(f"what is started cannot be noted: {error.strerror} ({error.filename})")


def _drop_in_text(resource: str, variables: Path) -> str:
    return (
        f"# The cluster manages this unit, as resource {resource}. This file goes when it stops.\n"
        "[Unit]\n"
        "StartLimitIntervalSec=0\n"
        # At a shutdown it runs until its group was given away.
        "Before=clusterctl-drain.service\n"
        "[Service]\n"
        "Restart=no\n"
        f"EnvironmentFile=-{variables}\n"
    )


def _environment_file(variables: Mapping[str, str]) -> str:
    """Return the variables as systemd reads them: in quotes, with a backslash before these."""
    quoted = (
        (name, value.replace("\\", "\\\\").replace('"', '\\"').replace("$", "\\$"))
        for name, value in sorted(variables.items())
    )
    return "".join(f'{name}="{value}"\n' for name, value in quoted)
