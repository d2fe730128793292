"""Setup that `test_newcomers.py` shares with other tests."""

import asyncio
import random
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import replace

from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.actions import LocalWant, Want
from reconciler.decide.records import Cause
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Permit, ResourceError
from specs.resource import Resource
from tests.reconciler.loops.group_runner_setup import GatedDriver, Machine
from tests.reconciler.loops.peers import StillPeers
from tests.support.decide.build import KEYS, Scene
from tests.support.resources.places import Recorder
from tests.support.simulator.ports import SimLocalState

FIRST = LocalWant(Want.RUN, 1, Cause("first start"), proven=frozenset())


class FragileDriver(GatedDriver):
    """A driver that cannot start or stop while it is `broken`."""

    def __init__(self) -> None:
        super().__init__()
        self.broken, self.stuck, self.starts, self.stops = "", "", 0, 0
        self.change = asyncio.Event()

    async def activate(self, permit: Permit) -> None:
        self.starts += 1
        if self.broken:
            raise ResourceError(self.broken)
        await super().activate(permit)

    async def deactivate(self, epoch: int) -> None:
        self.stops += 1
        if self.stuck:
            raise ResourceError(self.stuck)
        await super().deactivate(epoch)

    async def changed(self) -> None:
        await self.change.wait()
        self.change.clear()

    def take_away(self) -> None:
        self.is_active = False
        self.change.set()


class Group:
    """The runner of group web with its drivers by name. Tests can change its specs."""

    def __init__(self, *names: str, came_up: Mapping[str, str] | None = None) -> None:
        self.drivers = {name: FragileDriver() for name in (*names, "new", "newest")}
        self.state = AgentState(
            me="n1",
            keys=KEYS,
            clock=MonotonicClock(),
            store=None,
            peers=StillPeers(),
            machine=Machine(),
            events=Recorder(),
            local_state=SimLocalState({}, {}),
            rng=random.Random(1),
        )
        self.state.cache.status_synced.set()
        self.scene = Scene()
        for name in names:
            self.scene.resource(name)
        self.state.specs = self.scene.snapshot().specs
        adopted = dict(self.state.specs.resources) if came_up else None
        self.runner = GroupRunner(
            "web", self.state, self._driver, adopted, 1 if came_up else 0, came_up
        )

    def _driver(self, resource: Resource) -> FragileDriver:
        return self.drivers[resource.metadata.name]

    def apply(self, name: str, address: str = "", **spec: object) -> None:
        self.scene.resource(name, address=address, **spec)
        revision = self.state.specs.revision + 1
        self.state.specs = replace(self.scene.snapshot().specs, revision=revision)
        self.runner.want(self.runner._want)

    def delete(self, name: str) -> None:
        del self.scene.resources[name]
        revision = self.state.specs.revision + 1
        self.state.specs = replace(self.scene.snapshot().specs, revision=revision)
        self.runner.want(self.runner._want)

    def restarts(self) -> int:
        return sum(driver.stops for driver in self.drivers.values())


@asynccontextmanager
async def running(group: Group, want: LocalWant = FIRST) -> AsyncIterator[GroupRunner]:
    task = asyncio.create_task(group.runner.run())
    group.runner.want(want)
    try:
        yield group.runner
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
