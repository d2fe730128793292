"""Containers behind units and wrappers, with real processes and files, and a stand-in engine."""

import asyncio
import os
import subprocess
import threading
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest

from reconciler.adapters.linux import footprints, script_reader, unit_review
from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver
from reconciler.decide.local.elsewhere import Elsewhere
from reconciler.ports.host import HostError
from reconciler.ports.processes import Footprint
from reconciler.ports.strays import Stray
from reconciler.ports.units import UnitCommands, UnitReview
from reconciler.resources._unit_workload import spelled_out
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit, resource_from

Child = subprocess.Popen[bytes]
HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: db}\nspec:\n  group: web\n"
ENGINE = """#!/bin/sh
case "$1 $4 $5" in
  "container "*" db") echo PID ;;
  "stop db "*) echo stop >"$0.log"; kill PID ;;
  run*) while :; do sleep 0.1; done ;;
esac
"""


@pytest.fixture
def container(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Child]:
    """A process outside every runner and unit, which the engine knows as `db`."""
    with subprocess.Popen(["sleep", "600"]) as child:
        (tmp_path / "docker").write_text(ENGINE.replace("PID", str(child.pid)))
        (tmp_path / "docker").chmod(0o700)
        monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
        yield child
        child.kill()


@pytest.fixture
async def host(tmp_path: Path) -> AsyncIterator[LinuxHost]:
    async with LinuxHost(tmp_path / "run") as made:
        yield made


def service(host: LinuxHost, command: str, *, proven: bool = True) -> BoundDriver:
    mixed: Any = MemoryHost()
    mixed.processes, mixed.scripts = host.processes, host.scripts
    commands = UnitCommands("db.service", (tuple(command.split()),), variables={"NAME": "db"})
    mixed.units.reviews["db.service"] = UnitReview(commands=(commands,))
    driver = driver_of(resource_from(HEAD + "  type: service\n  unit: db\n"), mixed)
    driver.place = replace(driver.place, elsewhere=lambda: Elsewhere(is_proven=proven))
    return driver


async def tracked(host: LinuxHost, container: Child) -> None:
    async with asyncio.timeout(60):
        while not any(  # noqa: ASYNC110 - nothing announces it
            one.pid == container.pid
            for _, outside in await host.processes.outside([])
            for one in outside.processes
        ):
            await asyncio.sleep(0.02)


@pytest.mark.parametrize(
    ("command", "certain"),
    [("docker run --name db img", True), ("docker start -a ${NAME}", False), ("WRAPPER", False)],
)
async def test_the_container_of_a_unit_is_found_tracked_and_stopped(
    host: LinuxHost, container: Child, tmp_path: Path, command: str, certain: bool
) -> None:
    (tmp_path / "up").write_text('#!/bin/sh\nexec docker run --name "$NAME" img\n')
    driver = service(host, command.replace("WRAPPER", f"{tmp_path}/up"))
    stray = await driver.spec.find_stray(driver.place)
    assert stray is not None
    assert stray.certain is certain
    await driver.activate(permit())
    await tracked(host, container)
    await driver.deactivate(1)
    assert container.poll() is not None
    assert (tmp_path / "docker.log").exists()


def test_the_helpers_of_a_unit_are_not_its_container() -> None:
    names = {"ExecStartPre": "migrate", "ExecStart": "db", "ExecStartPost": "notify"}
    facts = {key: [("docker", ["docker", "run", "--name", n, "i"])] for key, n in names.items()}
    commands = unit_review._commands("db.service", {**facts, "User": ""})
    assert spelled_out(UnitReview(commands=(commands,))).containers == (("docker", "db"),)


async def test_a_first_start_leaves_a_container_of_that_name_alone(
    host: LinuxHost, container: Child
) -> None:
    driver = service(host, "docker run --name db img", proven=False)
    await driver.activate(permit())
    await driver.deactivate(1)
    assert container.poll() is None


async def test_the_stray_container_of_an_application_is_stopped(
    host: LinuxHost, container: Child
) -> None:
    fields = "  type: application\n  command: [docker, run, --name, db, img]\n"
    driver = driver_of(resource_from(HEAD + fields), host)
    assert await driver.spec.find_stray(driver.place) == Stray("container db is running")
    await driver.spec.stop_stray(driver.place, permit())
    assert container.poll() is not None


async def test_the_container_of_a_one_shot_is_no_certain_stray(
    host: LinuxHost, container: Child
) -> None:
    fields = "  type: application\n  mode: one-shot\n  command: [docker, run, --name, db, img]\n"
    driver = driver_of(resource_from(HEAD + fields), host)
    await driver.spec.stop_stray(driver.place, permit())
    assert container.poll() is None


@pytest.mark.parametrize("certain", [True, False])
async def test_without_its_unit_only_a_certain_stray_is_stopped(
    host: LinuxHost, container: Child, certain: bool
) -> None:
    driver = service(host, "docker run --name db img" if certain else "docker start -a ${NAME}")
    await driver.spec.stop_stray(driver.place, permit())
    assert (container.poll() is not None) is certain


async def test_a_unit_that_has_not_run_here_needs_no_engine(
    host: LinuxHost, container: Child, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(host.processes, "_locate", _hanging)
    driver = service(host, "docker run --name db img")
    await driver.deactivate(1)
    await driver.spec.activate(driver.place, permit())


async def _hanging(footprint: Footprint) -> list[object]:
    if footprint.containers:
        raise HostError("docker did not end in time")
    return []


async def test_a_known_container_is_ended_although_its_engine_hangs(
    host: LinuxHost, container: Child, monkeypatch: pytest.MonkeyPatch
) -> None:
    driver = service(host, "docker run --name db img")
    await driver.activate(permit())
    await tracked(host, container)
    monkeypatch.setattr(footprints, "run", AsyncMock(side_effect=HostError("it hangs")))
    await driver.deactivate(1)
    assert container.poll() is not None
    with pytest.raises(HostError):  # it may have been started again
        await driver.spec.find_stray(driver.place)


async def test_the_container_of_another_resource_is_left_alone(
    host: LinuxHost, container: Child, tmp_path: Path
) -> None:
    await host.processes.track("other", Footprint(containers=(("docker", "db"),)))
    async with LinuxHost(tmp_path / "run") as restarted:
        driver = service(restarted, "docker run --name db img")
        assert await driver.spec.find_stray(driver.place) is None
        await driver.spec.activate(driver.place, permit())
        await restarted.processes.track("db", Footprint(containers=(("docker", "db"),)))
        await driver.deactivate(1)
    assert container.poll() is None


async def test_a_client_among_its_processes_reveals_the_container(
    host: LinuxHost, container: Child, tmp_path: Path
) -> None:
    (tmp_path / "up").write_text(f"#!/bin/sh\n{tmp_path}/docker run --name $(echo db) img\n")
    fields = f"  type: application\n  command: [sh, {tmp_path}/up]\n"
    driver = driver_of(resource_from(HEAD + fields), host)
    await driver.activate(permit())
    try:
        async with asyncio.timeout(60):
            while not await host.processes.container_clients("db"):  # noqa: ASYNC110
                await asyncio.sleep(0.02)
    finally:
        await driver.deactivate(1)
    assert container.poll() is not None


async def test_only_small_regular_text_files_are_read(host: LinuxHost, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    for path in (tmp_path / "pipe", tmp_path, tmp_path / "none", "/dev/zero", "/bin/sh", "/a\0"):
        assert await host.scripts.read(str(path)) is None
    (tmp_path / "large").write_text("#" * (script_reader.MAX_BYTES + 1))
    with pytest.raises(HostError, match="larger"):
        await host.scripts.read(str(tmp_path / "large"))


async def test_a_path_that_hangs_costs_one_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    reader, disk, before = script_reader.ScriptReader(), threading.Event(), threading.enumerate()
    monkeypatch.setattr(script_reader, "TIMEOUT_S", 0.01)
    monkeypatch.setattr(script_reader, "_text", lambda _: disk.wait())
    for _ in range(3):
        with pytest.raises(HostError, match="does not answer"):
            await reader.read("/dead/run")
    (thread,) = set(threading.enumerate()) - set(before)
    disk.set()
    thread.join()
