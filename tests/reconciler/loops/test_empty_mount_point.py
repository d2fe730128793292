"""No program starts while a disk that precedes it is not active, whatever is remembered of it."""

from dataclasses import replace

import pytest

from reconciler.decide.records import Phase
from reconciler.decide.snapshot import resource_digest
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.start_order import wanted
from reconciler.resources.hybrid_disk import HybridDisk
from reconciler.resources.mirror_disk import MirrorDisk
from reconciler.resources.shared_disk import SharedDisk
from tests.reconciler.loops.empty_mount_point_setup import NAS, OTHERS, Database, resources
from tests.reconciler.loops.group_runner_setup import until
from tests.reconciler.loops.newcomers_setup import FIRST, running

CHANGED = f"{NAS}, options: noatime"


def digests(**specs):
    return {name: resource_digest(each) for name, each in resources(**specs).items()}


RAN = replace(FIRST, proven=frozenset(digests(disk=NAS).values()))


@pytest.fixture(autouse=True)
def _permitted(monkeypatch):
    monkeypatch.setattr(GroupRunner, "_why_not", lambda *_: None)


@pytest.mark.parametrize(
    "proven",
    [
        pytest.param(RAN.proven, id="spec-changed-then-moved"),
        pytest.param(frozenset(), id="never-ran"),
        pytest.param(None, id="store-restored"),
    ],
)
async def test_a_stopped_disk_keeps_its_users_stopped(proven):
    group = Database(disk=CHANGED)
    async with running(group, replace(FIRST, proven=proven, stopped_resources=("disk",))) as runner:
        await until(lambda: runner.is_settled)
        assert group.db.starts == 0
        assert group.drivers["ip"].is_active
        assert runner.status().reasons == ("db waits for disk, which is stopped",)
        runner.want(RAN)
        await until(lambda: group.db.is_active)
        assert runner.status().reasons == ()
    assert group.early == 0


@pytest.mark.parametrize(
    "disk",
    [
        *(
            kind.model_construct(group="web", mount_point="/srv/db")
            for kind in (MirrorDisk, HybridDisk, SharedDisk)
        ),
        *(
            resources(disk=f"type: ocf, agent: 'heartbeat:{agent}'")["disk"].spec
            for agent in ("Filesystem", "ZFS", "LVM-activate", "crypt", "iscsi")
        ),
    ],
    ids=lambda spec: getattr(spec, "agent", spec.type),
)
def test_every_kind_of_storage_binds(disk):
    group = resources(disk=NAS)
    group["disk"] = group["disk"].model_copy(update={"spec": disk})
    assert set(wanted(group, ["disk"])) == {"ip"}
    assert set(wanted(group, ["ip"])) == {"disk", "db"}


@pytest.mark.parametrize("disks", [{"disk": CHANGED}, {"new": NAS}], ids=["changed", "renamed"])
@pytest.mark.parametrize("broken", ["", "no such export"], ids=["works", "fails"])
async def test_a_program_restarts_only_after_its_changed_disk(disks, broken):
    group = Database(disk=NAS)
    (driver,) = (group.drivers[name] for name in disks)
    async with running(group, RAN) as runner:
        await until(lambda: runner.is_settled)
        driver.broken = broken
        group.change(**disks)
        if broken:
            await until(lambda: runner.failure or runner.status().retries)
        else:
            await until(lambda: group.db.starts == 2)
        assert group.db.is_active == (not broken)
    assert group.early == 0


@pytest.mark.parametrize("partial", [False, True])
async def test_a_changed_disk_that_fails_after_a_move_starts_no_program(partial):
    group = Database(disk=CHANGED)
    group.drivers["disk"].broken = "no such export"
    async with running(group, replace(RAN, partial=partial)) as runner:
        await until(lambda: runner.phase in (Phase.ONLINE, Phase.FAILED))
        assert (runner.phase, group.db.starts) == (Phase.FAILED, 0)


async def test_a_new_disk_that_fails_does_not_stop_a_running_program():
    group = Database()
    group.drivers["new"].broken = "no such export"
    async with running(group) as runner:
        await until(lambda: runner.is_settled)
        group.change(new=NAS)
        await until(lambda: runner.status().retries)
        assert (runner.phase, group.db.is_active) == (Phase.ONLINE, True)


@pytest.mark.parametrize("survived", [True, False])
async def test_a_new_agent_adopts_a_program_but_does_not_start_it_without_its_disk(survived):
    group = Database(came_up=digests(), new=NAS)
    group.drivers["new"].broken = "no such export"
    group.drivers["ip"].is_active, group.db.is_active = True, survived
    async with running(group) as runner:
        await until(lambda: runner.failure or runner.status().retries)
        assert (runner.phase, group.db.starts) == (Phase.ONLINE, int(survived))


async def test_a_program_does_not_run_while_its_disk_is_repaired():
    group = Database(disk=NAS)
    disk = group.drivers["disk"]
    async with running(group, RAN) as runner:
        await until(lambda: runner.is_settled)
        disk.take_away()
        await until(lambda: disk.starts == 2 and runner.is_settled)
        assert (group.db.stops, group.db.starts, group.drivers["ip"].stops) == (1, 2, 0)
    assert group.early == 0


async def test_a_program_whose_stop_needs_the_disk_is_restarted_after_the_repair():
    group = Database(disk=NAS)
    disk, deactivate = group.drivers["disk"], group.db.deactivate

    async def stop(epoch):
        group.db.stuck = "" if disk.is_active else "its stop script is missing"
        await deactivate(epoch)

    group.db.deactivate = stop
    async with running(group, RAN) as runner:
        await until(lambda: runner.is_settled)
        disk.take_away()
        await until(lambda: runner.failure or (disk.starts == 2 and runner.is_settled))
        assert (runner.failure, group.db.starts, group.db.is_active) == ("", 2, True)


async def test_the_repair_of_an_address_restarts_no_program():
    group = Database(disk=NAS)
    async with running(group, RAN) as runner:
        await until(lambda: runner.is_settled)
        group.drivers["ip"].take_away()
        await until(lambda: group.drivers["ip"].starts == 2 and runner.is_settled)
        assert group.restarts() == 0


async def test_the_repair_of_a_disk_does_not_start_what_is_left_stopped():
    group = Database(disk=NAS, db=f"{OTHERS['db']}, byHand: follow")
    disk = group.drivers["disk"]
    async with running(group) as runner:
        await until(lambda: runner.is_settled)
        group.db.take_away()
        await until(lambda: runner.slots["db"].is_left)
        disk.take_away()
        await until(lambda: disk.starts == 2 and runner._settled)
        assert group.db.starts == 1
