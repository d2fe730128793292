"""The ports of one simulated server but pulse and BMCs: drivers, probes, local files, and stand-ins
for what no simulated cluster uses."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from reconciler.decide.local.circumstances import Circumstances
from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.decide.records.surveys import Presence
from reconciler.decide.snapshot import KnownStore, PastAction, Specs
from reconciler.loops.followers import Follow
from reconciler.loops.readiness import StartChecks
from reconciler.ports.driver import Observation, Permit, ResourceError, ResourceState
from reconciler.ports.inventory import StartCheck
from reconciler.ports.probes import Sample
from specs.monitor import Monitor
from specs.resource import Resource
from tests.support.simulator.virtual_time import SimClock
from tests.support.simulator.world import Running, World

# As `binding` ends a call that takes too long.
TIMEOUT_S = 8.0


class SimDriver:
    """A resource on a simulated host; slow, failing, late or blind as the world says."""

    def __init__(
        self,
        world: World,
        server: str,
        resource: Resource,
        clock: SimClock,
        found: Callable[[], Circumstances] = Circumstances,
    ) -> None:
        self._world, self._server, self._clock, self._found = world, server, clock, found
        self._name, self._group = resource.metadata.name, resource.spec.group
        self._level = int(getattr(resource.spec, "level", 0))

    @property
    def _running(self) -> Running | None:
        return self._world.hosts[self._server].active.get(self._name)

    async def _take_time(self) -> None:
        host, rng = self._world.hosts[self._server], self._world.rng
        await self._clock.sleep(0.005 + rng.random() * (0.02 + host.slow_drivers_s))
        end = self._clock.now() + TIMEOUT_S
        while host.hung_drivers:
            await self._clock.sleep(0.25)
            if self._clock.now() > end:
                raise ResourceError(f"simulated: not done within {TIMEOUT_S:g} s")

    async def observe(self) -> Observation:
        host, running = self._world.hosts[self._server], self._running
        if host.unclear:
            return Observation(ResourceState.UNKNOWN, "simulated: nobody can tell")
        gone = running is None or running.still
        state = ResourceState.INACTIVE if gone else ResourceState.ACTIVE
        return Observation(state, epoch=running.epoch if running else None)

    async def prepare(self) -> None:
        await self._take_time()
        if self._world.hosts[self._server].failing_starts:
            raise ResourceError("simulated failure of the preparation")

    async def activate(self, permit: Permit) -> None:
        host, rng = self._world.hosts[self._server], self._world.rng
        running = self._running
        if running is not None:
            permit.check()
            if running.epoch != permit.epoch or running.still:
                self._start(permit.epoch)
            return
        began = self._world.loop.now
        await self._take_time()
        if self._name in self._world.cannot_start:
            raise ResourceError("simulated: it can start nowhere")
        if host.failing_starts or (host.failing_drivers and rng.random() < 0.5):
            raise ResourceError("simulated failure before the start")
        permit.check()
        if self._world.variant.live and self._found().migrated:
            self._world.resume_resource(self._server, self._name, permit.epoch)
        self._start(permit.epoch, began)
        if host.failing_drivers and rng.random() < 0.3:
            raise ResourceError("simulated failure after the start")

    def _start(self, epoch: int, began: float | None = None) -> None:
        where = self._server, self._group, self._name
        self._world.start_resource(*where, epoch, self._level, began)

    async def migrate(self, epoch: int, to: str, tell: Callable[[str], None]) -> bool:
        """Copy it in a second or more; any trouble on the way lets it run on here."""
        world, boot = self._world, self._world.hosts[to].boot
        for part in range(1, 5):
            await self._clock.sleep(0.1 + world.rng.random() * 0.5)
            running, target = self._running, world.hosts[to]
            if running is None or running.epoch != epoch or running.still:
                return False
            if not world.stands(to) or target.boot != boot or not world.reaches(self._server, to):
                return False
            tell(f"{part * 25} %")
        world.copy_resource(self._server, to, self._name)
        if world.unheard_copies or world.rng.random() < 0.2:
            return False
        world.stop_resource(self._server, self._name, "migration")
        return True

    async def deactivate(self, epoch: int) -> None:
        host, rng = self._world.hosts[self._server], self._world.rng
        await self._take_time()
        running = self._running
        if self._name in self._world.cannot_stop:
            raise ResourceError("simulated: its stop fails, whatever runs")
        host.foreign.discard(self._name)  # as the types stop what was started by hand
        if running is None or running.epoch > epoch:
            return
        if running.still:
            raise ResourceError("simulated: what stands still does not end in order")
        if host.failing_stops or host.unkillable or (host.failing_drivers and rng.random() < 0.2):
            raise ResourceError("simulated failure of a stop")
        self._world.stop_resource(self._server, self._name)
        if host.failing_drivers and rng.random() < 0.2:
            raise ResourceError("simulated failure after a stop")

    async def survey(self) -> Presence:
        await self._take_time()
        host = self._world.hosts[self._server]
        runs = self._name in host.foreign or self._running is not None
        return Presence(runs=None if host.unclear else runs)

    async def adopt(self, permit: Permit) -> None:
        if not (await self.survey()).runs:
            raise ResourceError("simulated: it does not run")
        permit.check()
        if self._running is None:
            self._start(permit.epoch)

    async def let_go(self, epoch: int) -> None:
        await self._take_time()
        if self._running is not None and self._running.epoch <= epoch:
            self._world.hosts[self._server].foreign.add(self._name)
            self._world.stop_resource(self._server, self._name, "release")

    async def adapt(self, new: Resource, permit: Permit) -> bool:
        return False

    async def changed(self) -> None:
        await self._world.watch_resource(self._server, self._name)

    async def close(self) -> None:
        """Nothing is kept up."""


class SimProbes:
    """A monitor's probe: unhealthy while the world says that the server is sick of this monitor."""

    def __init__(self, world: World, me: str, clock: SimClock) -> None:
        self._world, self._me, self._clock = world, me, clock

    async def sample(self, monitor: Monitor, specs: Specs) -> Sample:
        await self._clock.sleep(0.01 + self._world.rng.random() * 0.05)
        still = any(running.still for running in self._world.hosts[self._me].active.values())
        sick = still or (self._me, monitor.metadata.name) in self._world.sick
        self._world.note("probe", server=self._me, monitor=monitor.metadata.name, sick=sick)
        return Sample(not sick, "it is sick" if sick else "")


class SimInventory:
    """A server on which starts fail lacks something, and says so."""

    def __init__(self, world: World, me: str) -> None:
        self._host = world.hosts[me]

    async def check(self, resource: Resource, mounted: tuple[str, ...]) -> StartCheck:
        lack = Lack(code=LackCode.PROGRAM, name=resource.metadata.name)
        return StartCheck((lack,) if self._host.failing_starts else (), looked=("/program",))

    async def stamps(self, paths: Iterable[str]) -> Mapping[str, str]:
        return dict.fromkeys(paths, str(self._host.failing_starts))

    def checks(self) -> StartChecks:
        return StartChecks(self.check, self.stamps)


class SimLocalState:
    """`disk` survives a power cycle, `memory` only the agent. A disk that is "full" refuses every
    write."""

    def __init__(self, disk: dict[str, Any], memory: dict[str, Any]) -> None:
        self._disk, self._memory = disk, memory
        self._dropped = disk.setdefault("dropped", {})
        self._started = memory.setdefault("started", {})

    def _need_space(self) -> None:
        if self._disk.get("full"):
            raise OSError("no space left on device")

    def dropped_epochs(self) -> Mapping[str, int]:
        return dict(self._dropped)

    def drop_epoch(self, group: str, epoch: int) -> None:
        self._need_space()
        self._dropped[group] = epoch

    def known_store(self) -> KnownStore | None:
        return self._disk.get("store")

    def remember_store(self, known: KnownStore) -> None:
        self._need_space()
        self._disk["store"] = known

    def machine_actions(self) -> tuple[PastAction, ...]:
        return tuple(self._disk.get("actions", ()))

    def remember_machine_actions(self, actions: tuple[PastAction, ...]) -> None:
        self._need_space()
        self._disk["actions"] = actions

    def started_groups(self) -> Mapping[str, Mapping[str, Any]]:
        return dict(self._started)

    def save_started(self, group: str, started: Mapping[str, Any] | None) -> None:
        """In /run: a full disk does not matter."""
        if started is None:
            self._started.pop(group, None)
        else:
            self._started[group] = started

    def timeouts(self) -> tuple[float, float]:
        return self._memory.get("timeouts", (0.0, 0.0))

    def save_timeouts(self, dead_man_s: float, watchdog_s: float) -> None:
        self._memory["timeouts"] = dead_man_s, watchdog_s


async def _nothing(resource: Resource) -> None:
    """No simulated resource follows."""


NO_FOLLOW = Follow(_nothing, _nothing)


async def idle() -> None:
    """For ever, in place of a loop that would find nothing to do in a simulated cluster."""
    await asyncio.get_running_loop().create_future()


async def no_scripts(name: str, *_: object) -> Sample:
    """A simulated server has no processes."""
    return Sample(None, f"the script of {name} cannot be run here")
