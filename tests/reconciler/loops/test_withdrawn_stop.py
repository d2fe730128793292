"""A server that regains the store runs its group again at the same epoch, whatever its stop did."""

import asyncio
from dataclasses import fields, replace

import pytest

from reconciler.adapters.linux.local_state import FileLocalState
from reconciler.decide.actions import Want
from reconciler.decide.records import Phase
from reconciler.decide.snapshot import resource_digest
from reconciler.loops.agent_loops import AgentLoops, AgentPorts
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.readiness import StartChecks
from reconciler.ports.driver import Observation, ResourceState
from tests.reconciler.loops.empty_mount_point_setup import NAS, Database, resources
from tests.reconciler.loops.group_runner_setup import until
from tests.reconciler.loops.newcomers_setup import FIRST, running

RUN = replace(FIRST, proven=frozenset(map(resource_digest, resources(disk=NAS).values())))
STOP, PAUSED = replace(RUN, want=Want.STOP), replace(RUN, paused=True)


@pytest.fixture(autouse=True)
def _permitted(monkeypatch):
    monkeypatch.setattr(GroupRunner, "_why_not", lambda *_: None)


async def fail_to_stop(group, name):
    runner = group.runner
    await until(lambda: runner.is_settled or runner.failure)
    group.drivers[name].stuck = "busy"
    runner.want(STOP)
    await until(lambda: runner.stuck)
    group.drivers[name].stuck = ""


async def test_a_program_is_stopped_before_its_storage_is_repaired():
    group = Database(disk=NAS)
    async with running(group, RUN) as runner:
        await fail_to_stop(group, "db")
        stops = group.db.stops
        group.drivers["disk"].take_away()
        runner.want(RUN)
        await until(lambda: group.drivers["disk"].is_active and runner.is_settled)
        assert (group.db.stops - stops, group.db.is_active, runner.stuck) == (1, True, "")


async def test_a_resource_that_cannot_be_observed_does_not_fail_the_group(monkeypatch):
    async def unknown():
        return Observation(ResourceState.UNKNOWN, "no answer")

    monkeypatch.setattr("reconciler.loops.group_runner.UNKNOWN_PAUSE_S", 0.0)
    group = Database(disk=NAS)
    async with running(group, RUN) as runner:
        await fail_to_stop(group, "db")
        group.db.observe, group.db.broken = unknown, "no answer"
        runner.want(RUN)
        await until(lambda: runner.phase in (Phase.ONLINE, Phase.FAILED))
        assert (runner.phase, runner.stuck, group.db.starts) == (Phase.ONLINE, "", 1)


async def test_the_failed_stop_is_reported_until_a_restart():
    """Not every type can observe that half of a resource has stopped."""
    group = Database(disk=NAS)
    async with running(group, RUN) as runner:
        await fail_to_stop(group, "db")
        stops = group.db.stops
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        doubt = "db could not be stopped earlier: check it, or restart the group"
        assert (runner.status().reasons, group.db.stops) == ((doubt,), stops)
        assert runner.restart("db", "its monitor failed")
        await until(lambda: group.db.starts == 2 and runner.is_settled)
        assert runner.status().reasons == ()


async def test_a_change_without_a_restart_keeps_the_report():
    group = Database(disk=NAS)
    async with running(group, RUN) as runner:
        await fail_to_stop(group, "disk")
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        old, reasons = runner.slots["disk"], runner.status().reasons
        group.change(disk=NAS + ", stopTimeout: 77s")
        await until(lambda: runner.slots["disk"] is not old and runner.slots["disk"].is_up)
        assert runner.status().reasons == reasons != ()


async def test_the_next_agent_reports_the_failed_stop_too(tmp_path):
    group = Database(disk=NAS)
    group.state.local_state = FileLocalState(tmp_path, tmp_path)
    async with running(group, RUN) as runner:
        await fail_to_stop(group, "db")
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        reasons = runner.status().reasons
    ports = dict.fromkeys(field.name for field in fields(AgentPorts))
    ports |= {"make_driver": group._driver, "start_checks": StartChecks(None, None)}
    ports["read_resource"] = lambda saved: group.state.specs.resources[saved["metadata"]["name"]]
    loops = AgentLoops(group.state, AgentPorts(**ports))
    loops._adopt()
    group.runner = loops.runners["web"]
    async with running(group, RUN) as runner:
        await until(lambda: runner.is_settled)
        assert runner.status().reasons == reasons != ()
        assert runner.restart("db", "its monitor failed")
        await until(lambda: not runner.status().reasons and runner.is_settled)
    assert group.state.local_state.started_groups()["web"]["half_stopped"] == []


async def test_what_another_manager_claims_is_not_stopped_again(monkeypatch):
    async def claimed(*_):
        return "Pacemaker manages db"

    group = Database(disk=NAS)
    async with running(group, RUN) as runner:
        await fail_to_stop(group, "disk")
        stops = group.db.stops
        monkeypatch.setattr("reconciler.loops.group_runner.claim_now", claimed)
        runner.want(PAUSED)
        await until(lambda: runner.phase is Phase.ONLINE)
        runner.want(STOP)
        await until(lambda: runner.phase is Phase.OFFLINE)
        assert group.db.stops == stops


async def test_maintenance_mode_names_what_has_stopped():
    group = Database(disk=NAS)
    async with running(group, RUN) as runner:
        await fail_to_stop(group, "disk")
        runner.want(PAUSED)
        await until(lambda: any("db is inactive" in text for text in runner.status().reasons))
        assert (runner.phase, runner.stuck, group.db.is_active) == (Phase.ONLINE, "", False)
        runner.want(RUN)
        await until(lambda: group.db.is_active)


async def test_a_failed_group_in_maintenance_mode_is_no_longer_stuck():
    group = Database(disk=NAS)
    group.db.broken = "it fails"
    async with running(group, RUN) as runner:
        await fail_to_stop(group, "db")
        runner.want(PAUSED)
        await until(lambda: not runner.stuck)
        assert (runner.phase, runner.failure) == (Phase.FAILED, "db: it fails")


async def test_a_new_epoch_that_begins_with_a_stop_forgets_the_old_failure():
    group = Database(disk=NAS)
    group.db.broken = "it fails"
    async with running(group, RUN) as runner:
        await until(lambda: runner.failure)
        group.db.broken = ""
        runner.want(replace(STOP, epoch=3))
        await until(lambda: runner.phase is Phase.OFFLINE)
        assert not runner.failure
        runner.want(replace(RUN, epoch=3))
        await until(lambda: runner.is_settled)


async def test_a_completed_stop_replaces_a_requested_restart():
    group = Database(disk=NAS)
    async with running(group, RUN) as runner:
        await until(lambda: runner.is_settled)
        assert runner.restart("db", "its monitor failed")
        runner.want(STOP)
        await until(lambda: runner.phase is Phase.OFFLINE)
        stops = group.db.stops
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        for _ in range(100):
            await asyncio.sleep(0)
        assert group.db.stops == stops
