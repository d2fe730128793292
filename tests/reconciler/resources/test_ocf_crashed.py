"""The stop of an instance whose agent refuses it, as PAF does after a crash."""

import asyncio
from contextlib import nullcontext

import pytest

from reconciler.binding import BoundDriver
from reconciler.decide.records.agent_metadata import AgentParameter
from reconciler.ports.driver import ResourceError, ResourceState
from reconciler.ports.host import HostError, RunnerState, RunnerView
from reconciler.ports.probes import Sample
from specs.instances import action_name
from tests.support.resources.memory_host import DUMMY, MemoryHost
from tests.support.resources.ocf_setup import TEXT
from tests.support.resources.places import driver_of, permit, resource_from

PAF = "heartbeat:pgsqlms"


async def crashed(
    host: MemoryHost, agent: str, runs: str = "primary-replica", **more: object
) -> BoundDriver:
    datadir = AgentParameter(name="datadir", default="PGDATA")  # as PAF declares it
    parameters = (*DUMMY.parameters, datadir)
    host.agents.installed[agent] = DUMMY.model_copy(update={"parameters": parameters})
    driver = driver_of(resource_from(TEXT), host, agent=agent, runs=runs, **more)
    await driver.activate(permit())
    host.agents.answers["stop"] = Sample(False, "exit code 1", "Unexpected state", 1)
    host.agents.answers["monitor"] = Sample(False, "exit code 9", "", 9)
    return driver


@pytest.mark.parametrize("agent", [PAF, "heartbeat:pgsql"])
async def test_the_processes_of_a_database_are_killed_instead(
    agent: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    host, killed = MemoryHost(), []
    driver = await crashed(host, agent)
    demotion = action_name("state", 1)
    host.runners.views[demotion] = RunnerView(RunnerState.EXITED, 1, exit_code=0, is_held=True)

    async def kill(name: str, epoch: int) -> None:
        killed.append(name)

    monkeypatch.setattr(host.runners, "kill", kill)
    await driver.deactivate(1)
    assert killed == ["state", demotion]
    assert (await driver.observe()).state is ResourceState.INACTIVE


async def test_one_that_its_monitor_still_finds_is_not_stopped() -> None:
    host = MemoryHost()
    driver = await crashed(host, PAF)
    host.agents.answers["monitor"] = Sample(False, "exit code 8", "", 8)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(driver.deactivate(1), 0.2)
    assert (await driver.observe()).state is ResourceState.ACTIVE


@pytest.mark.parametrize("is_alive", [False, True])
async def test_a_database_that_the_kill_has_missed_is_not_stopped(is_alive: bool) -> None:
    host = MemoryHost()
    driver = await crashed(host, PAF, parameters={"pgdata": "/srv/pg"})
    await host.daemons.write("/srv/pg/postmaster.pid", "77\n/srv/pg\n")
    await host.daemons.write("/proc/77/cmdline", "/bin/postgres\0-D\0." if is_alive else "sshd")
    with pytest.raises(ResourceError, match="77 is still running") if is_alive else nullcontext():
        await driver.deactivate(1)


async def test_another_database_with_the_old_pid_does_not_fail_the_stop() -> None:
    host = MemoryHost()
    driver = await crashed(host, PAF, parameters={"pgdata": "/srv/pg"})
    await host.daemons.write("/srv/pg/postmaster.pid", "77\n/srv/pg\n")
    await host.daemons.write("/proc/77/cmdline", "/bin/postgres\0-D\0.")
    await host.daemons.write("/proc/77/cwd/postmaster.pid", "77\n/srv/other\n")
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE


@pytest.mark.parametrize("parameters", [{"pgdata": "/d"}, {"pgdata": "/etc/pg", "datadir": "/d"}])
async def test_a_start_is_identified_by_the_postmasters_file(parameters: dict[str, str]) -> None:
    host = MemoryHost()
    driver = await crashed(host, PAF, parameters=parameters)
    assert await driver.start_id() == ""
    await host.daemons.write("/d/postmaster.pid", "77\n/d\n1799\n5432\n/tmp\n*\n  81  3\nstandby\n")
    assert await driver.start_id() == "77-1799-81-3"


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        ((0, "a warning\nt\n"), True),
        ((0, "f\n"), False),
        ((0, "\n"), False),
        ((2, "refused"), None),
    ],
)
async def test_a_replica_is_asked_for_its_position(answer, expected, monkeypatch) -> None:
    host, commands = MemoryHost(), []
    driver = await crashed(host, PAF, parameters={"pgport": "5433", "bindir": ""})

    async def run(command, timeout_s):
        commands.append(" ".join(command))
        return answer

    monkeypatch.setattr(host.daemons, "run", run)
    with pytest.raises(HostError, match="refused") if expected is None else nullcontext():
        assert await driver.knows_its_position() is expected
    assert "/usr/bin/psql -XAtw --host /var/run/postgresql --port 5433" in commands[0]


@pytest.mark.parametrize(("agent", "runs"), [("linbit:drbd", "primary-replica"), (PAF, "once")])
async def test_otherwise_a_failed_stop_proves_nothing(agent: str, runs: str) -> None:
    driver = await crashed(MemoryHost(), agent, runs)
    with pytest.raises(ResourceError, match="could not stop the resource"):
        await driver.deactivate(1)
