"""Nothing starts on an OCF resource that went down after its last monitor."""

import pytest

from reconciler.loops.group_runner import GroupRunner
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
