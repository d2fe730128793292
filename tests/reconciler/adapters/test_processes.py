"""Real processes outside a runner: found, frozen and ended, and never mistaken."""

import asyncio
import os
import signal
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from reconciler.adapters.linux.emergency import kill_list
from reconciler.adapters.linux.footprints import pid_in
from reconciler.adapters.linux.host import LinuxHost
from reconciler.ports.host import StopPlan, Workload
from reconciler.ports.processes import Footprint
from reconciler.pulse.emergency import end_all
from reconciler.pulse.freezer import freeze
from specs.program import DEFAULT_PATH
from tests.support.resources.places import driver_of, permit, resource_from

Child = subprocess.Popen[bytes]


@pytest.fixture
async def host(tmp_path: Path) -> AsyncIterator[LinuxHost]:
    async with LinuxHost(tmp_path) as made:
        yield made


@pytest.fixture
def daemon(tmp_path: Path) -> Iterator[Child]:
    (tmp_path / "input").write_text("ready\n")
    with subprocess.Popen(["tail", "-f", f"{tmp_path}/input"], stdout=subprocess.PIPE) as child:
        assert child.stdout is not None
        child.stdout.readline()
        (tmp_path / "pid").write_text(f"{child.pid}\n")
        yield child
        child.kill()


async def test_a_process_is_found_by_its_whole_command(
    host: LinuxHost, daemon: Child, tmp_path: Path
) -> None:
    assert not await host.processes.running([f"{tmp_path}/input"])
    assert not await host.processes.running(["tail", "-F", f"{tmp_path}/input"])
    found = await host.processes.running(["/usr/bin/tail", "-f", f"{tmp_path}/input"])
    assert [one.pid for one in found] == [daemon.pid]
    assert not await host.processes.end(found, signal.SIGTERM, 600)
    assert daemon.wait() == -signal.SIGTERM


def test_a_pid_file_that_is_older_than_its_process_is_ignored(
    daemon: Child, tmp_path: Path
) -> None:
    assert pid_in(f"{tmp_path}/pid") == daemon.pid
    os.utime(tmp_path / "pid", (1, 1))
    assert pid_in(f"{tmp_path}/pid") is None


@pytest.mark.parametrize("kind", ["pid file", "container"])
async def test_freeze_and_dead_man_reach_it_after_a_restart_of_the_agent(
    host: LinuxHost, daemon: Child, tmp_path: Path, kind: str
) -> None:
    footprint = Footprint(pid_files=(f"{tmp_path}/pid",))
    if kind == "container":
        engine = tmp_path / "engine"
        engine.write_text(f"#!/bin/sh\necho {daemon.pid}\n")
        engine.chmod(0o700)
        footprint = Footprint(containers=((str(engine), "db"),))
    await host.processes.track("db", footprint)
    async with LinuxHost(tmp_path) as restarted:
        (entry,) = [e for e in await kill_list(restarted, lambda _: {}) if e["kind"] == "pid"]
    assert entry["pid"] == daemon.pid
    assert freeze(entry) == ""
    await asyncio.to_thread(os.waitid, os.P_PID, daemon.pid, os.WSTOPPED)
    end_all([entry])
    assert daemon.wait() == -signal.SIGKILL


async def test_a_process_that_left_its_cgroup_stays_within_reach(host: LinuxHost) -> None:
    await host.runners.start("db", Workload(("sleep", "600"), {"PATH": DEFAULT_PATH}), permit())
    try:
        (record,) = host.runners.recorded()
        if not record.cgroup or record.main is None:
            pytest.skip("runners get no cgroup here")
        (Path(record.cgroup).parent / "cgroup.procs").write_text(str(record.main.pid))
        entries = await kill_list(host, lambda _: {"freeze": True})
        assert [e["pid"] for e in entries if "pid" in e and e["freeze"]] == [record.main.pid]
    finally:
        assert not await host.runners.stop("db", 1, StopPlan(grace_s=600))


async def test_a_kill_at_the_stop_is_an_event(host: LinuxHost) -> None:
    text = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: db}
spec: {group: web, type: application, command: [sleep, '600']}
"""
    driver = driver_of(resource_from(text), host, stop_signal="SIGCONT", stop_timeout=0.1)
    await host.runners.start("db", Workload(("sleep", "600"), {"PATH": DEFAULT_PATH}), permit())
    await driver.spec.deactivate(driver.place, 1)
    assert [name for name, _ in driver.place.events.events] == ["resource_killed"]


async def test_programs_share_the_search_for_an_engine(
    host: LinuxHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    search, clock = Mock(return_value=False), Mock(**{"monotonic.return_value": 100.0})
    monkeypatch.setattr("reconciler.adapters.linux.processes.has_engine", search)
    monkeypatch.setattr("reconciler.adapters.linux.processes.time", clock)
    for searches in (1, 2):
        for name in ("a", "b", "c"):
            assert await host.processes.container_clients(name) == ()
        assert search.call_count == searches
        clock.monotonic.return_value += 1.0
