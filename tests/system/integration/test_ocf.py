"""OCF resource agents with real processes: whatever they do, nothing hangs and nothing is left."""

import shutil
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.adapters.linux.probes import LinuxProbes
from reconciler.adapters.linux.resource_agents import LinuxResourceAgents
from reconciler.binding import BoundDriver
from reconciler.ports.driver import ResourceError, ResourceState
from reconciler.ports.host import StopPlan
from reconciler.ports.resource_agents import AgentCall
from reconciler.runner import record
from tests.support.resources.places import driver_of, permit, resource_from

pytestmark = pytest.mark.integration

AGENT = """#!/bin/sh
cd {directory}
meta() {{ cat <<END
<?xml version="1.0"?>
<resource-agent name="demo"><parameters><parameter name="password"/></parameters><actions>
<action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="1s"/></actions></resource-agent>
END
}}
begin() {{ touch up; }}
end() {{ rm -f up; }}
look() {{ test -e up || exit 7; }}
{text}
echo "$1" >>calls
case $1 in
  meta-data) meta;;
  start) begin;;
  stop) end;;
  monitor) look;;
esac
"""

Build = Callable[..., BoundDriver]


@pytest.fixture
async def build(tmp_path: Path) -> AsyncIterator[Build]:
    """Make a driver for an agent with other functions than those above."""
    async with LinuxHost(tmp_path) as host:
        probes = LinuxProbes()
        host.agents = LinuxResourceAgents(
            host.runners, probes, host.inventory, tmp_path, root=tmp_path / "ocf"
        )
        directory = tmp_path / "ocf/resource.d/test"
        directory.mkdir(parents=True)

        def make(text: str = "", more: str = "") -> BoundDriver:
            agent = directory / "demo"
            agent.write_text(AGENT.format(directory=tmp_path, text=text))
            agent.chmod(0o755)
            spec = f"{{group: web, type: ocf, agent: 'test:demo', {more}}}"
            head = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: job}\n"
            return driver_of(resource_from(f"{head}spec: {spec}"), host, probes, None, tmp_path)

        yield make
        if "job" in host.runners.names():
            await host.runners.kill("job", 2**62)
            await host.runners.stop("job", 2**62, StopPlan(grace_s=5.0))
        probes.close()


def lives(path: Path) -> bool:
    return record.identify(int(path.read_text())) is not None


async def test_an_agent_starts_looks_and_stops(build: Build, tmp_path: Path) -> None:
    driver = build("env >environment")
    await driver.activate(permit(7))
    assert (await driver.observe()).epoch == 7
    assert (tmp_path / "up").exists()
    found = dict(
        line.split("=", 1) for line in (tmp_path / "environment").read_text().split("\n")[:-1]
    )
    wanted = {
        "OCF_ROOT": str(tmp_path / "ocf"),
        "OCF_RA_VERSION_MAJOR": "1",
        "OCF_RESOURCE_INSTANCE": "job",
        "OCF_RESOURCE_TYPE": "demo",
        "OCF_RESOURCE_PROVIDER": "test",
        "OCF_RESKEY_CRM_meta_name": "start",
        "OCF_RESKEY_CRM_meta_timeout": "20000",
        "OCF_RESKEY_CRM_meta_on_node": "n1",
        "HA_RSCTMP": "/run/resource-agents",
        "SHELL": "/bin/bash",
    }
    assert {name: found.get(name) for name in wanted} == wanted
    await driver.deactivate(7)
    assert (await driver.observe()).state is ResourceState.INACTIVE
    assert not (tmp_path / "up").exists()


async def test_what_ends_behind_our_back_is_noticed_by_the_monitor(
    build: Build, tmp_path: Path
) -> None:
    driver = build()
    await driver.activate(permit())
    await driver.observe()
    (tmp_path / "up").unlink()
    while (observed := await driver.observe()).state is not ResourceState.FAILED:
        await driver.changed()
    assert "the resource is not running" in observed.reason


async def test_a_start_that_hangs_is_killed_with_all_its_children(
    build: Build, tmp_path: Path
) -> None:
    hangs = "begin() { setsid sleep 600 & echo $! >child; echo busy; sleep 600; }"
    driver = build(hangs, "startTimeout: 3s")
    with pytest.raises(ResourceError, match="killed; its last words: busy"):
        await driver.activate(permit())
    assert not lives(tmp_path / "child")
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE


async def test_a_monitor_that_hangs_and_forks_leaves_nothing(build: Build, tmp_path: Path) -> None:
    hangs = "look() { test -e up || exit 7; setsid sleep 600 & echo $! >child; sleep 600; }"
    driver = build(hangs, "monitorTimeout: 500ms")
    await driver.activate(permit())
    while (observed := await driver.observe()).state is not ResourceState.FAILED:
        await driver.changed()
    assert "within 0.5 s" in observed.reason
    assert not lives(tmp_path / "child")


async def test_what_an_agent_leaves_running_belongs_to_it(build: Build, tmp_path: Path) -> None:
    driver = build("begin() { setsid sleep 600 & echo $! >child; touch up; }")
    await driver.activate(permit())
    assert lives(tmp_path / "child")
    await driver.deactivate(1)
    assert not lives(tmp_path / "child")


async def test_a_flood_of_output_fills_no_disk(build: Build, tmp_path: Path) -> None:
    driver = build("begin() { head -c 20000000 /dev/zero | tr '\\\\0' x; touch up; }")
    await driver.activate(permit())
    logs = [path.stat().st_size for path in (tmp_path / "runners/job").glob("output.log*")]
    assert sum(logs) < 4 * 2**20
    await driver.deactivate(1)


async def test_secrets_reach_the_agent_and_nobody_else(build: Build, tmp_path: Path) -> None:
    (tmp_path / "password").write_text("hunter2-is-it\n")
    tells = 'echo "key $OCF_RESKEY_password"; printf "ocf-exit-reason:%s\\n" $OCF_RESKEY_password'
    text = f'begin() {{ echo "$OCF_RESKEY_password" >got; {tells}; exit 1; }}\nend() {{ {tells}; }}'
    driver = build(text, f"parameters: {{password: {{file: {tmp_path}/password}}}}")
    with pytest.raises(ResourceError, match=r"exit code 1 \(error\): \*\*\*"):
        await driver.activate(permit())
    await driver.deactivate(1)
    assert (tmp_path / "got").read_text() == "hunter2-is-it\n"
    logs = ("scripts/job.log", "runners/job/output.log")
    written = [(tmp_path / name).read_text() for name in logs]
    assert all("key ***" in text and "hunter2" not in text for text in written)


async def test_a_secret_that_is_missing_here_is_named(build: Build, tmp_path: Path) -> None:
    driver = build(more=f"parameters: {{password: {{file: {tmp_path}/none}}}}")
    with pytest.raises(ResourceError, match="parameter password: cannot read the secret file"):
        await driver.activate(permit())


async def test_an_agent_that_others_may_write_is_not_run(build: Build, tmp_path: Path) -> None:
    driver = build()
    (tmp_path / "ocf/resource.d/test/demo").chmod(0o777)
    with pytest.raises(ResourceError, match="must be owned by root, and writable only by root"):
        await driver.activate(permit())
    assert not (tmp_path / "calls").exists()


async def test_an_agent_without_metadata_is_refused(build: Build, tmp_path: Path) -> None:
    """Such as a program that answers 0 to everything."""
    driver = build("meta() { :; }")
    with pytest.raises(ResourceError, match="returns no valid metadata: the agent printed nothing"):
        await driver.activate(permit())
    assert set((tmp_path / "calls").read_text().split()) == {"meta-data"}


async def test_an_agent_that_was_removed_still_stops_but_starts_nothing(
    build: Build, tmp_path: Path
) -> None:
    library = tmp_path / "ocf/lib/test/functions"
    library.parent.mkdir(parents=True)
    library.write_text("end() { mv up stopped; }")
    driver = build(". $OCF_ROOT/lib/test/functions")
    await driver.activate(permit())
    shutil.rmtree(tmp_path / "ocf")
    await driver.deactivate(1)
    assert (tmp_path / "stopped").exists()
    with pytest.raises(ResourceError, match="not installed"):
        await driver.activate(permit(2))


async def test_whether_it_runs_is_never_answered_from_a_cache(build: Build, tmp_path: Path) -> None:
    """A rename stops the resource between the check of `apply` and that of the first start."""
    agents, call = build().place.host.agents, AgentCall("test:demo", "monitor", "job", 50.0)
    (tmp_path / "up").touch()
    assert (await agents.look(call)).exit_code == 0
    (tmp_path / "up").unlink()
    assert (await agents.look(call)).exit_code == 7
