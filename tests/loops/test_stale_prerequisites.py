"""Nothing starts on a resource that went down after its last check."""

import asyncio

import pytest

from reconciler.loops.group_runner import GroupRunner
from reconciler.ports.driver import Observation, ResourceState
from tests.loops.test_group_runner import RUN, running, until
from tests.resources.memory_host import DUMMY, MemoryHost
from tests.resources.places import driver_of, permit, resource_from
from tests.resources.test_ocf import TEXT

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


async def test_any_type_is_observed_again_before_a_restart(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(GroupRunner, "_why_not", lambda *_: None)
    active, starts = set(), []

    class Unnoticed:
        """A driver whose notification of a change has not arrived yet."""

        def __init__(self, name):
            self.name = name

        async def observe(self):
            is_up = self.name in active
            return Observation(ResourceState.ACTIVE if is_up else ResourceState.INACTIVE)

        async def activate(self, permit):
            active.add(self.name)
            starts.append(self.name)

        async def deactivate(self, epoch):
            active.discard(self.name)

        async def changed(self):
            await asyncio.Event().wait()

        async def close(self):
            pass

    async with running(Unnoticed("address"), program=Unnoticed("program")) as runner:
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        active.clear()
        starts.clear()
        assert runner.restart("program", "it does not answer")
        await until(lambda: "program" in active)
    assert starts == ["address", "program"]
