"""Setup that `test_group_runner.py` shares with other tests."""

import asyncio
import random
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace

from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.actions import LocalWant, Want
from reconciler.decide.records import Cause
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Observation, Permit, ResourceState
from reconciler.resources.service import Service
from specs.resource import Resource
from tests.reconciler.loops.peers import StillPeers
from tests.support.decide.build import KEYS, Scene
from tests.support.resources.places import Recorder
from tests.support.simulator.ports import SimLocalState

DEADLINE_S = 10.0
RUN = LocalWant(Want.RUN, 1, Cause("first start"))
ISOLATED = LocalWant(Want.STOP, 1, Cause("this server is isolated from the cluster"))


class GatedDriver:
    """A driver whose start waits until `gate` is set."""

    def __init__(self) -> None:
        self.gate = asyncio.Event()
        self.gate.set()
        self.is_starting, self.is_active = False, False

    async def observe(self) -> Observation:
        state = ResourceState.ACTIVE if self.is_active else ResourceState.INACTIVE
        return Observation(state)

    async def prepare(self) -> None:
        """Do nothing: there is nothing to check."""

    async def activate(self, permit: Permit) -> None:
        self.is_starting = True
        await self.gate.wait()
        self.is_active, self.is_starting = True, False

    async def migrate(self, epoch: int, to: str, tell: Callable[[str], None]) -> bool:
        return False

    async def deactivate(self, epoch: int) -> None:
        self.is_active = False

    async def adapt(self, new: Resource, permit: Permit) -> bool:
        return False

    async def changed(self) -> None:
        await asyncio.Event().wait()

    async def close(self) -> None:
        """Do nothing: nothing is kept open."""


class Machine:
    def boot_id(self) -> str:
        return "n1-boot-1"

    def system_uuid(self) -> str:
        return ""


@asynccontextmanager
async def running(
    driver: GatedDriver, peers: StillPeers | None = None, program: GatedDriver | None = None
) -> AsyncIterator[GroupRunner]:
    """Run group web, which has an address, and maybe a program that needs it."""
    clock = MonotonicClock()
    state = AgentState(
        me="n1",
        keys=KEYS,
        clock=clock,
        store=None,
        peers=peers or StillPeers(),
        machine=Machine(),
        events=Recorder(),
        local_state=SimLocalState({}, {}),
        rng=random.Random(1),
    )
    scene = Scene().resource("address")
    drivers = {"address": driver}
    if program is not None:
        scene.resource("program", dependsOn=["address"])
        drivers["program"] = program
    state.specs = scene.snapshot().specs
    runner = GroupRunner("web", state, lambda resource: drivers[resource.metadata.name])
    task = asyncio.create_task(runner.run())
    try:
        yield runner
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(DEADLINE_S):
        while not condition():  # noqa: ASYNC110 - what is waited for is the runner's own state
            await asyncio.sleep(0.001)


def as_service(runner: GroupRunner, by_hand: str) -> None:
    specs = runner._state.specs
    assert specs is not None
    spec = Service(group="web", unit="nginx", by_hand=by_hand)
    address = specs.resources["address"].model_copy(update={"spec": spec})
    runner._state.specs = replace(specs, resources={"address": address})
