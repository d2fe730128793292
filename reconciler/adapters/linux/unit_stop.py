"""Stops all units of a service, and kills what does not stop in time."""

import asyncio
import os
import shlex
import signal
from collections.abc import Awaitable, Callable, Set
from contextlib import suppress

from reconciler import patience
from reconciler.adapters.linux.command import failed
from reconciler.adapters.linux.systemd_bus import ANSWER_TIMEOUT_S, Refused, SystemdBus
from reconciler.adapters.linux.unit_facts import read_shown, was_killed
from reconciler.adapters.linux.unit_jobs import MARGIN_S, UnitJobs, finishes
from reconciler.adapters.linux.unit_set import RELATIONS, UnitSet, has_job
from reconciler.ports.host import HostError
from reconciler.ports.units import UnitClaim
from reconciler.runner import cgroup

KILL_S = 5.0
ROUNDS = 3
"""A trigger may start a member just before it is stopped itself."""
_POLL_INTERVAL_S = 0.01
_NOT_LOADED = 5  # exit code of systemctl

Systemctl = Callable[..., Awaitable[tuple[int, str]]]


class UnitStop:
    """Stops all units of one service.

    The function `directory` maps a cgroup to its path. `killed` collects the units that had to be
    killed.
    """

    def __init__(
        self,
        bus: SystemdBus,
        jobs: UnitJobs,
        read: Callable[[], Awaitable[UnitSet]],
        directory: Callable[[str], str],
    ) -> None:
        self._bus, self._jobs, self._read, self._directory = bus, jobs, read, directory
        self._refused: set[str] = set()
        self.killed: set[str] = set()

    async def run(self, grace_s: float | None) -> None:
        """Stop the units, and wait until none is active or has a process. Raises `HostError`."""
        units = await self._read()
        for _ in range(ROUNDS):
            if not units.running:
                break
            await self._stop_or_kill(units, units.timeout("Stop") if grace_s is None else grace_s)
            before, units = units, await self._read()
            for name in set(before.running) & set(units.facts):
                if was_killed(units.facts[name]) and not was_killed(before.facts[name]):
                    self.killed.add(name)
        if units.running:
            raise HostError(f"{units.running[0]} was restarted while it was being stopped")
        for name in units.facts:
            await self._end_leftovers(name, self._directory(units.cgroup(name)))

    async def _stop_or_kill(self, units: UnitSet, grace_s: float) -> None:
        stopping = asyncio.ensure_future(self._stop_in_order(units))
        try:
            if not await finishes(stopping, self._read, "Stop", grace_s):
                await self._kill(stopping, units)
            stopping.result()
        finally:
            stopping.cancel()
            await asyncio.wait({stopping})

    async def _kill(self, stopping: "asyncio.Future[None]", units: UnitSet) -> None:
        """Kill repeatedly, because systemd goes on to the next stop command, which may hang too."""
        patience.extend(MARGIN_S)
        for _ in range(round(KILL_S) + len(units.running)):
            for name in units.running:
                if processes_in(self._directory(units.cgroup(name))):
                    self.killed.add(name)
                with suppress(Refused):  # it has ended, or is of a kind without processes
                    await self._bus.call("KillUnit", "ssi", name, "all", int(signal.SIGKILL))
            await asyncio.wait({stopping}, timeout=1.0)
            if stopping.done():
                return
        raise HostError(f"{units.root} is still running after SIGKILL")

    async def _stop_in_order(self, units: UnitSet) -> None:
        # Triggers are asked first but awaited last: systemd closes a socket after its service.
        await self._jobs.listen(units.running)
        triggers = [name for name in units.triggers if name in units.running]
        tasks = [asyncio.ensure_future(self._stop(units, name)) for name in triggers]
        try:
            for step in units.stop_order():
                tasks += [asyncio.ensure_future(self._stop(units, name)) for name in step]
                await asyncio.gather(*tasks[-len(step) :])
            await asyncio.gather(*tasks)
            while self._refused:
                await asyncio.sleep(0.1)
                self._refused &= set((await self._read()).running)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _stop(self, units: UnitSet, name: str) -> None:
        mode = "ignore-requirements" if units.foreign else "replace"
        if has_job(units.facts[name]):
            ((listed,),) = await self._bus.call("ListUnitsByNames", "as", [name])
            if listed[8] == "stop":
                # During a shutdown this job waits for the drain, and the drain waits for us.
                mode = "ignore-dependencies"
        try:
            await self._jobs.run("StopUnit", name, mode)
        except Refused as error:
            # A member may be gone already, or may only be stopped by way of the named unit.
            if name == units.root and not error.name.endswith(".NoSuchUnit"):
                raise
            self._refused.add(name)

    async def run_by_command(
        self, systemctl: Systemctl, claim: UnitClaim, foreign: Set[str], grace_s: float | None
    ) -> None:
        """Stop the units with `systemctl`, which works even if D-Bus is down."""
        names, places = [claim.unit], {claim.unit: claim.cgroup, **claim.members}
        asked = f"--property={','.join(RELATIONS)},ControlGroup"
        for name in names:
            code, output = await systemctl(ANSWER_TIMEOUT_S, "show", asked, "--", name)
            if code:
                raise failed("systemd cannot be reached", output)
            shown = read_shown(output)
            places[name] = self._directory(shown.get("ControlGroup", "")) or places.get(name, "")
            more = {word for kind in RELATIONS for word in shlex.split(shown.get(kind, ""))}
            names += sorted(more - set(names) - foreign)
        limit_s = max(claim.stop_s if grace_s is None else grace_s, 1.0)
        patience.extend(limit_s + MARGIN_S)
        try:
            code, output = await systemctl(limit_s, "stop", "--", *names)
        except HostError:
            self.killed.update(name for name in names if processes_in(places[name]))
            await systemctl(KILL_S, "kill", "--signal=KILL", "--", *names)
            code, output = await systemctl(KILL_S, "stop", "--", *names)
        if code not in (0, _NOT_LOADED) and not await _are_down(systemctl, names):
            raise failed(f"{claim.unit} cannot be stopped", output)
        for name in names:
            await self._end_leftovers(name, places[name])

    async def _end_leftovers(self, unit: str, place: str) -> None:
        """Kill the processes that a stopped unit left behind, because they may still write data.

        systemd leaves such processes with `KillMode=process` or `SendSIGKILL=no`.
        """
        if processes_in(place):
            self.killed.add(unit)
            await _end_all_in(place, unit)


async def _are_down(systemctl: Systemctl, names: list[str]) -> bool:
    """Return whether all units are down, regardless of the results of their stop jobs.

    systemd's timeouts keep running while the server stalls, so a job can fail although its unit has
    stopped.
    """
    for name in names:
        code, output = await systemctl(
            ANSWER_TIMEOUT_S, "show", "--property=ActiveState,Job", "--", name
        )
        shown = read_shown(output)
        if code or shown.get("Job") or shown.get("ActiveState") not in ("inactive", "failed"):
            return False
    return True


def processes_in(place: str) -> set[int]:
    """Return the processes in a cgroup. Raises `HostError`."""
    try:
        return cgroup.members(place)
    except OSError as error:
        raise HostError(f"the processes in {place} cannot be listed: {error.strerror}") from error


async def _end_all_in(place: str, unit: str) -> None:
    """Kill all remaining processes in a unit's cgroup, and wait until the cgroup is empty."""
    looks = round(KILL_S / _POLL_INTERVAL_S)  # counted, so that a stall does not use up the time
    while pids := processes_in(place):
        if not cgroup.kill(place):
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(pid, 9)
        if (looks := looks - 1) < 0:
            named = ", ".join(map(str, sorted(pids)))
            raise HostError(f"processes of {unit} do not exit: {named}")
        await asyncio.sleep(_POLL_INTERVAL_S)
