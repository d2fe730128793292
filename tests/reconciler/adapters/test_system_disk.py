"""What a stop needs works on a file system that is full or read-only."""

import asyncio
import os
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.adapters.linux.local_state import FileLocalState
from reconciler.adapters.linux.system_disk import LossyLog, SystemDisk
from reconciler.decide.ownership.placement import Placing, candidates
from reconciler.decide.records.readiness import ServerReadiness
from reconciler.decide.snapshot import KnownStore
from tests.support.decide.build import Scene, boot
from tests.support.resources.places import RealClock, Recorder


@dataclass
class Disk:
    path: Path
    fault: str

    def fail(self) -> None:
        if self.fault == "read-only":
            subprocess.run(["mount", "-o", "remount,ro", self.path], check=True)
        with suppress(OSError):
            (self.path / "filler").write_bytes(bytes(1 << 20))


@pytest.fixture(params=["full", "read-only"])
def disk(tmp_path: Path, request: Any) -> Iterator[Disk]:
    if os.geteuid():
        pytest.skip("needs root")
    path = tmp_path / "state"
    subprocess.run(
        ["mount", "--mkdir", "-t", "tmpfs", "-o", "size=256k", "small", path], check=True
    )
    yield Disk(path, request.param)
    subprocess.run(["umount", path], check=True)


def test_the_next_agent_knows_a_dropped_epoch(disk: Disk, tmp_path: Path) -> None:
    run = disk.path / "run" if disk.fault == "full" else tmp_path / "run"
    state = FileLocalState(disk.path, run)
    state.drop_epoch("db", 3)
    disk.fail()
    for epoch in (9, 10):
        state.drop_epoch("web", epoch)
    assert FileLocalState(disk.path, run).dropped_epochs() == {"db": 3, "web": 10}


def test_only_a_new_store_needs_the_disk(disk: Disk, tmp_path: Path) -> None:
    state = FileLocalState(disk.path, tmp_path)
    state.remember_store(KnownStore("a", 0, 5))
    disk.fail()
    state.remember_store(KnownStore("a", 0, 9))
    for other in (KnownStore("b", 0, 12), KnownStore("a", 1, 12)):
        with pytest.raises(OSError, match=r"No space|Read-only"):
            state.remember_store(other)
    assert FileLocalState(disk.path, tmp_path).known_store() == KnownStore("a", 0, 9)
    assert FileLocalState(disk.path, tmp_path / "rebooted").known_store() == KnownStore("a", 0, 5)


async def test_scripts_and_ocf_tools_are_available(disk: Disk, tmp_path: Path) -> None:
    async with LinuxHost(tmp_path / "run", disk.path) as host:
        old = await host.scripts.place("old")
        disk.fail()
        assert await host.scripts.place("old") == old
        assert (tmp_path / await host.scripts.place("new")).read_text() == "new"
        assert (host.agents._placed_tools() / "crm_attribute").read_text()


def test_the_disk_is_named(disk: Disk, tmp_path: Path) -> None:
    watch = SystemDisk((disk.path, tmp_path), RealClock(), Recorder())
    assert watch.check() == ()
    disk.fail()
    assert watch.check() == (f"the disk of {disk.path} is {disk.fault}",)


async def test_checks_on_demand_see_a_new_problem(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("reconciler.adapters.linux.system_disk.CHECK_TIMEOUT_S", None)
    watch = SystemDisk((disk.path,), RealClock(), Recorder())
    assert not any(await asyncio.gather(*(watch.current_problems() for _ in range(20))))
    disk.fail()
    assert await watch.current_problems() == (f"the disk of {disk.path} is {disk.fault}",)


def test_a_log_on_a_full_disk_raises_nothing() -> None:
    full = Path("/dev/full").open("w")  # noqa: SIM115 - closing it is part of the test
    print("stopping", file=LossyLog(full), flush=True)
    with pytest.raises(OSError, match="No space"):
        full.close()


def test_a_server_with_a_full_disk_is_the_last_choice() -> None:
    scene = Scene()
    scene.readiness["n1"] = ServerReadiness(
        server="n1", boot_id=boot("n1"), disk_problems=("full",)
    )
    last = candidates(scene.snapshot(), "web", Placing())[-1]
    assert (last.server, last.eligible) == ("n1", True)
