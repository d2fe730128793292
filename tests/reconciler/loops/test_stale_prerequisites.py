"""Nothing starts on a resource that went down after its last check."""

import asyncio

import pytest

from reconciler.loops import group_start
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.resource_slot import ResourceSlot
from reconciler.loops.start_order import prerequisites
from reconciler.plugin import StartLevel
from reconciler.ports.driver import Observation, ResourceState
from tests.reconciler.loops.group_runner_setup import RUN, running, until
from tests.support.decide.build import Scene
from tests.support.resources.memory_host import DUMMY, MemoryHost
from tests.support.resources.ocf_setup import TEXT
from tests.support.resources.places import driver_of, permit, resource_from

RARELY_MONITORED = TEXT + "  monitorInterval: 24h\n"


async def test_a_restart_first_repairs_what_it_depends_on(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(GroupRunner, "_why_not", lambda *_: None)
    host = MemoryHost()
    base, program = (
        driver_of(resource_from(RARELY_MONITORED.replace("state", name)), host)
        for name in ("address", "program")
    )
    async with running(base, program=program) as runner:
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        host.agents.running.clear()
        host.agents.calls.clear()
        assert runner.restart("program", "it does not answer")
        await until(lambda: "program" in host.agents.running and runner.is_settled)
        await runner.close()
    starts = [call.resource for call in host.agents.calls if call.action == "start"]
    assert starts == ["address", "program"]


async def test_a_new_agent_checks_a_mount_before_it_adopts_it() -> None:
    host = MemoryHost()
    host.agents.installed["heartbeat:Filesystem"] = DUMMY
    resource = resource_from(RARELY_MONITORED.replace("Dummy", "Filesystem"))
    for _agent in range(2):
        host.agents.running.clear()
        host.agents.note("state", None)
        driver = driver_of(resource, host)
        await driver.activate(permit())
        await driver.close()
        assert host.agents.running == {"state"}


class Unnoticed:
    """A driver whose notification of a change has not arrived yet."""

    def __init__(self, starts):
        self.starts, self.state = starts, ResourceState.INACTIVE

    async def observe(self):
        return Observation(self.state)

    async def activate(self, permit):
        self.state = ResourceState.ACTIVE
        self.starts.append(self)

    async def deactivate(self, epoch):
        self.state = ResourceState.INACTIVE

    async def changed(self):
        await asyncio.Event().wait()

    async def close(self):
        pass


@pytest.fixture
async def group(monkeypatch):
    """A running group: its runner, a prerequisite, its dependent, and all later starts."""
    monkeypatch.setattr(GroupRunner, "_why_not", lambda *_: None)
    starts = []
    base, program = Unnoticed(starts), Unnoticed(starts)
    async with running(base, program=program) as runner:
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        starts.clear()
        yield runner, base, program, starts


async def test_any_type_is_observed_again_before_a_restart(group):
    runner, base, program, starts = group
    base.state = ResourceState.INACTIVE
    assert runner.restart("program", "it does not answer")
    await until(lambda: program in starts)
    assert starts == [base, program]


async def test_an_unknown_prerequisite_postpones_a_restart_visibly(group):
    runner, base, program, starts = group
    base.state = ResourceState.UNKNOWN
    assert runner.restart("program", "it does not answer")
    await until(
        lambda: "address must start first, but is not known" in runner.status().model_dump_json()
    )
    assert starts == []
    base.state = ResourceState.ACTIVE
    await until(lambda: starts == [program])


async def test_a_prerequisite_that_stays_unknown_fails_the_group(group, monkeypatch):
    runner, base, _, starts = group
    monkeypatch.setattr(group_start, "MAX_UNKNOWN_S", 0.0)
    base.state = ResourceState.UNKNOWN
    assert runner.restart("program", "it does not answer")
    await until(lambda: "address must start first, but is not known" in runner.failure)
    assert starts == []


@pytest.mark.parametrize("is_disk", [True, False])
async def test_only_a_disk_that_is_left_stopped_holds_a_restart(group, monkeypatch, is_disk):
    runner, base, program, starts = group
    monkeypatch.setattr(ResourceSlot, "is_left", property(lambda slot: slot.driver is base))
    if is_disk:
        monkeypatch.setattr("reconciler.loops.start_order.DEFAULT_LEVEL", StartLevel.DISK)
    assert runner.restart("program", "it does not answer")
    await until(lambda: starts or "program" in runner._start.retries)
    assert starts == ([] if is_disk else [program])


def test_independent_resources_are_no_prerequisites():
    scene = Scene().resource("disk").resource("other").resource("db", dependsOn=["disk"])
    resources = scene.resource("app", dependsOn=["db"]).snapshot().specs.resources_of("web")
    assert prerequisites(["app"], resources) == {"db", "disk"}
