"""Jobs: schedules, which tick runs, and the driver with real programs and a store in memory."""

import asyncio
import random
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from datetime import datetime
from itertools import islice, takewhile
from pathlib import Path
from typing import Any

import pytest
from pydantic import ValidationError

from reconciler.adapters.linux.runners import LinuxRunners
from reconciler.binding import BoundDriver
from reconciler.decide.local.jobs import next_step
from reconciler.decide.records import Ownership
from reconciler.decide.records.jobs import JobRecord, JobRun, RunOutcome
from reconciler.loops.job_records import StoreJobRecords
from reconciler.ports.driver import ResourceState
from reconciler.ports.host import HostError
from reconciler.resources.job import Job
from specs.document import Metadata
from specs.resource import Resource
from specs.schedule import last_tick, ticks_after
from tests.support.decide.build import KEYS, Scene, boot
from tests.support.loops.act_setup import World
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import RealClock, driver_of, permit

HOUR = 3600.0
HOURLY = JobRecord(resource="report", group="web", schedule="hourly", through_wall=0.0)


def job(**fields: Any) -> Job:
    return Job.model_validate({"group": "web", "schedule": "hourly", "command": ["true"], **fields})


@pytest.mark.parametrize(
    ("schedule", "said"),
    [
        ("*/5 * * * *", "syntax of cron"),
        ("25:00", "not a valid schedule"),
        ("daily Europe", "time zone"),
        ("daily Europe/Berln", "time zone"),
        (" ", "not a valid schedule"),
        ("*-02-30", "does not exist"),
    ],
)
def test_a_wrong_schedule_is_refused(schedule: str, said: str) -> None:
    with pytest.raises(ValidationError, match=said):
        job(schedule=schedule)


def test_the_repeated_hour_of_autumn_has_its_tick_once() -> None:
    second_pass = datetime.fromisoformat("2026-10-25T02:10+01:00").timestamp()
    first, second = islice(ticks_after("02:30 Europe/Berlin", second_pass - HOUR), 2)
    assert second - first == 25 * HOUR
    assert next(ticks_after("02:30 Europe/Berlin", second_pass)) == second


@pytest.mark.parametrize("schedule", ["*:*:*", "*:0/7", "*:3,4:5..9"])
def test_the_last_tick_is_that_of_counting(schedule: str) -> None:
    rng = random.Random(schedule)
    for _ in range(20):
        after, until = sorted(rng.randrange(2000) / 2 for _ in range(2))
        counted = list(takewhile(until.__ge__, ticks_after(schedule, after)))
        assert last_tick(schedule, after, until) == max(counted, default=None)


def test_only_the_last_missed_tick_is_made_up_for_and_only_in_time() -> None:
    early, late = (next_step(HOURLY, 5.5 * HOUR, hours * HOUR) for hours in (5, 5.1))
    assert early is not None
    assert (early.tick, early.skipped, early.record.missed) == (5 * HOUR, 4, 0)
    assert late is not None
    assert (late.tick, late.record.missed, late.record.next_wall) == (None, 5, 6 * HOUR)


def test_no_tick_runs_twice_whatever_the_clocks_say() -> None:
    rng, record, ran = random.Random(1), HOURLY, []
    for hour in range(5, 60):
        if (step := next_step(record, (hour + rng.uniform(-3, 3)) * HOUR, 0.0)) is not None:
            record = step.record
            ran.append(step.tick)
    assert len(set(ran)) == len(ran) > 10


@pytest.mark.parametrize(("revision", "stays"), [(0, False), (2, True)])
def test_a_record_goes_with_its_job_but_not_by_older_specs(revision: int, stays: bool) -> None:
    scene = (
        Scene().own("n1").put("jobs", "report", HOURLY.model_copy(update={"revision": revision}))
    )
    scene.settle()
    assert (scene.stored(KEYS.job("report")) is not None) is stays


class Records(StoreJobRecords):
    def is_paused(self, group: str) -> bool:
        return False


async def owner(world: World, server: str, epoch: int) -> Records:
    owned = Ownership(group="web", epoch=epoch, owner=server, boot_id=boot(server))
    world.put(KEYS.group("web"), owned.to_bytes())
    state = world.agent(server)
    await state.cache.reread()
    return Records(state)


async def test_only_the_owner_notes_a_tick_and_only_once() -> None:
    world = World()
    old, new = await owner(world, "n1", 1), await owner(world, "n2", 2)
    assert not await old.replace(None, HOURLY, 1)
    assert await new.replace(None, HOURLY, 2)
    assert not await new.replace(None, HOURLY, 2)


class Bench(RealClock):
    """A server with real runners, at a tick of the job, and its clock."""

    def __init__(self, directory: Path) -> None:
        self.time, self.world, self.runners = HOUR, World(), LinuxRunners(directory)
        self.drivers: list[BoundDriver] = []
        self.world.put(KEYS.job("report"), HOURLY.to_bytes())

    def wall(self) -> float:
        return self.time

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(min(seconds, 0.01))

    async def activate(self, spec: Job, epoch: int = 1) -> BoundDriver:
        """Start the job, as a new agent does."""
        for earlier in self.drivers:
            await earlier.close()
        host: Any = MemoryHost()
        host.runners = self.runners
        driver = driver_of(Resource(metadata=Metadata(name="report"), spec=spec), host)
        self.records = await owner(self.world, "n1", epoch)
        driver.place = replace(driver.place, clock=self, jobs=self.records)
        self.drivers.append(driver)
        await driver.activate(permit(epoch))
        return driver

    async def run_that(self, holds: Callable[[JobRun], object]) -> JobRun:
        async with asyncio.timeout(60):
            while True:
                record = self.records.read("report")
                if record and record.last and holds(record.last):
                    return record.last
                await asyncio.sleep(0.01)

    async def ended(self, tick: float = HOUR) -> JobRun:
        return await self.run_that(lambda run: run.ended_wall and run.tick_wall == tick)


@pytest.fixture
async def bench(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Bench]:
    monkeypatch.setattr("reconciler.resources.job.POLL_INTERVAL_S", 0.05)
    made = Bench(tmp_path)
    yield made
    await made.drivers[-1].deactivate(99)
    made.runners.close()


async def test_each_run_has_its_own_output_and_exit_code(bench: Bench) -> None:
    driver = await bench.activate(job(command=["sh", "-c", "echo $CLUSTER_TICK; exit 3"]))
    await bench.ended()
    bench.time += HOUR
    run = await bench.ended(2 * HOUR)
    assert (run.outcome, run.exit_code, run.output) == (RunOutcome.FAILED, 3, "7200\n")
    assert (await driver.observe()).state is ResourceState.ACTIVE


async def test_a_missing_program_fails_the_run_and_not_the_resource(bench: Bench) -> None:
    driver = await bench.activate(job(command=["/no/such/program"]))
    assert "could not be started" in (await bench.ended()).reason
    assert (await driver.observe()).state is ResourceState.ACTIVE


async def test_a_server_that_can_start_no_runner_keeps_the_job_active(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(*_: object) -> None:
        raise HostError("no space left on device")

    driver = await bench.activate(job())
    monkeypatch.setattr(bench.runners, "start", refuse)
    assert "no space" in (await bench.ended()).reason
    assert (await driver.observe()).state is ResourceState.ACTIVE
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE


async def test_the_next_agent_follows_a_run_to_its_time_out(bench: Bench) -> None:
    spec = job(command=["sleep", "600"], timeout="5m")
    await bench.activate(spec)
    began = await bench.run_that(lambda run: run.pid)
    await bench.activate(spec)
    bench.time += 300
    run = await bench.ended()
    assert (run.pid, run.exit_code, run.reason) == (
        began.pid,
        -9,
        "the command was killed after 5m",
    )


async def test_the_next_owner_does_not_repeat_an_interrupted_run(bench: Bench) -> None:
    spec = job(command=["sleep", "600"])
    driver = await bench.activate(spec)
    await bench.run_that(lambda run: run.pid)
    await driver.deactivate(1)
    await bench.activate(spec, epoch=2)
    run = await bench.ended()
    assert (run.outcome, run.epoch) == (RunOutcome.INTERRUPTED, 1)
