"""A frozen group is no fault.

Nobody checks or repairs it, and it is killed before it is stopped.
"""

import asyncio

from reconciler.decide.records import Phase
from reconciler.loops.group_runner import FROZEN
from reconciler.ports.driver import Observation, ResourceState
from tests.reconciler.loops.group_runner_setup import ISOLATED, RUN, GatedDriver, running, until
from tests.reconciler.loops.peers import StillPeers


class WatchedDriver(GatedDriver):
    """A driver for which `change` makes the runner look. `looks` counts how often it does."""

    def __init__(self) -> None:
        super().__init__()
        self.change, self.looks, self.starts = asyncio.Event(), 0, 0

    async def observe(self) -> Observation:
        self.looks += 1
        return await super().observe()

    async def activate(self, permit: object) -> None:
        self.starts += 1
        self.is_active = True

    async def changed(self) -> None:
        await self.change.wait()
        self.change.clear()


async def test_what_is_gone_while_it_is_frozen_is_no_drift() -> None:
    driver, peers = WatchedDriver(), StillPeers()
    async with running(driver, peers) as runner:
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        settled_at = runner.settled_at
        peers.freeze("web")
        assert not runner.is_settled, "monitors have nothing to probe"
        driver.is_active = False  # the freeze removed its address
        driver.change.set()
        await until(lambda: not driver.change.is_set())
        driver.is_active = True
        peers.thaw("web", runner._state.clock.now())
        await until(lambda: runner.is_settled)
        looks = driver.looks
        driver.change.set()
        await until(lambda: driver.looks > looks)
        assert runner.settled_at > settled_at, "start delays of monitors begin anew"
        assert driver.starts == 1
        assert runner._repair.restarts._used == {}


async def test_a_look_that_overlaps_a_freeze_says_nothing() -> None:
    driver, peers = WatchedDriver(), StillPeers()
    async with running(driver, peers) as runner:
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        slot = runner.slots["address"]

        async def late() -> Observation:
            """Return an answer that was asked for before a freeze, and came after it."""
            driver.looks += 1
            if driver.looks == seen + 1:
                peers.thaw("web", runner._state.clock.now())
                return Observation(ResourceState.FAILED, "no answer")
            return Observation(ResourceState.ACTIVE)

        seen = driver.looks
        driver.observe = late  # type: ignore[method-assign]
        assert (await runner._freeze.look_at(slot)).state is ResourceState.ACTIVE


async def test_what_stands_still_is_killed_before_it_is_stopped() -> None:
    driver, peers = WatchedDriver(), StillPeers()
    async with running(driver, peers) as runner:
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        peers.freeze("web")
        runner.want(ISOLATED)
        await until(lambda: runner.phase is Phase.OFFLINE)
        assert peers.ended == ["web"]


async def test_people_read_that_a_group_stands_still() -> None:
    driver, peers = WatchedDriver(), StillPeers()
    async with running(driver, peers) as runner:
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        peers.freeze("web")
        assert FROZEN in runner.status().reasons
        peers.thaw("web", runner._state.clock.now())
        assert FROZEN not in runner.status().reasons
