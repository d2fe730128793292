"""A workload that hangs in its stop is killed early only if it has no storage left to write to."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from reconciler.binding import BoundDriver
from reconciler.decide.actions import LocalWant, Want
from reconciler.decide.records import Cause, Phase
from reconciler.loops import failed_storage
from reconciler.loops.group_runner import GroupRunner
from reconciler.ports.driver import Observation, ResourceState
from tests.reconciler.loops.empty_mount_point_setup import NAS, Database
from tests.reconciler.loops.group_runner_setup import until
from tests.reconciler.loops.newcomers_setup import FragileDriver, running

STOP = LocalWant(Want.STOP, 1, Cause("it failed"))


class Disk(FragileDriver):
    has_failed, is_writable, looks = False, False, 0

    async def observe(self):
        self.looks += 1
        failed = Observation(ResourceState.FAILED, is_writable=self.is_writable)
        return failed if self.has_failed else await super().observe()

    async def deactivate(self, epoch):
        self.has_failed = False
        await super().deactivate(epoch)


def hanging_database():
    group = Database(disk=NAS, log=NAS.replace("db", "log"))
    group.drivers |= {"disk": Disk(), "log": Disk()}
    db, group.killed = group.db, asyncio.Event()

    async def deactivate(epoch):
        db.stops += 1
        await group.killed.wait()
        db.is_active = False

    async def kill(epoch):
        group.killed.set()

    db.deactivate, db.kill = deactivate, kill
    return group


@pytest.fixture(autouse=True)
def _quick(monkeypatch):
    monkeypatch.setattr(GroupRunner, "_why_not", lambda *_: None)
    monkeypatch.setattr(failed_storage, "GRACE_S", 0.0)
    monkeypatch.setattr(failed_storage, "POLL_INTERVAL_S", 0.001)


async def test_the_kill_waits_until_all_storage_has_failed():
    group = hanging_database()
    disk, log = group.drivers["disk"], group.drivers["log"]
    async with running(group) as runner:
        await until(lambda: runner.is_settled)
        runner.want(STOP)
        await until(lambda: group.db.stops == 1)
        disk.has_failed, log.looks = True, 0
        await until(lambda: log.looks > 5)
        assert not group.killed.is_set()
        log.has_failed, log.is_writable, log.looks = True, True, 0  # such as a second mount
        await until(lambda: log.looks > 5 or group.killed.is_set())
        assert not group.killed.is_set()
        log.is_writable = False
        await until(lambda: runner.phase is Phase.OFFLINE)
    assert dict(group.state.events.events)["resource_killed"]["resource"] == "db"


async def test_a_repair_of_the_storage_does_not_wait_for_the_hanging_stop():
    group = hanging_database()
    async with running(group) as runner:
        await until(lambda: runner.is_settled)
        group.drivers["disk"].has_failed = group.drivers["log"].has_failed = True
        group.drivers["disk"].change.set()
        await until(lambda: group.db.starts == 2)
    assert group.killed.is_set()


@pytest.mark.parametrize("starts_during", ["search", "kill"])
async def test_the_kill_reaches_nothing_of_an_epoch_that_starts_meanwhile(starts_during):
    host, claims = AsyncMock(), {}
    host.network.addresses.return_value = []
    host.runners.names = host.disks.claims = host.disks.raw.all = host.claims.all = dict
    host.units.claims = host.virtual_machines.domains.claims = lambda: claims

    def start(*_):
        claims["db"] = SimpleNamespace(epoch=2, unit="db.service", domain="db")

    step = host.processes.remaining if starts_during == "search" else host.runners.kill
    step.side_effect = start
    await BoundDriver(None, SimpleNamespace(host=host, name="db")).kill(1)
    assert host.processes.end.called is (starts_during == "kill")
    host.units.stop.assert_not_called()
    host.virtual_machines.domains.end.assert_not_called()
