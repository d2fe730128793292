"""A package manager's stop is told from an administrator's."""

import os
import shutil
from pathlib import Path

import pytest

from reconciler.adapters.linux.package_manager import PackageStops
from reconciler.ports.units import Upgrade

SCRIPT = "/var/lib/dpkg/info/postgresql-15.prerm"


def process(root: Path, name: str, *words: str) -> None:
    (root / "proc/7").mkdir(parents=True)
    (root / "proc/7/comm").write_text(f"{name[:15]}\n")
    (root / "proc/7/cmdline").write_text("\0".join(words))


@pytest.mark.parametrize("script", [SCRIPT, "/usr/sbin/dpkg-reconfigure"])
async def test_an_upgrade_lasts_as_long_as_its_process(tmp_path: Path, script: str) -> None:
    stops = PackageStops(tmp_path)
    process(tmp_path, Path(script).name, "/bin/sh", script)
    assert await stops.upgrade("db", 100.0) is Upgrade.RUNNING
    shutil.rmtree(tmp_path / "proc")
    assert await stops.upgrade("db", 100.0) is Upgrade.FINISHED
    assert await stops.upgrade("db", 200.0) is Upgrade.NONE


async def test_reading_a_script_is_no_upgrade(tmp_path: Path) -> None:
    process(tmp_path, "less", "less", SCRIPT)
    assert await PackageStops(tmp_path).upgrade("db", 100.0) is Upgrade.NONE


async def test_a_later_upgrade_does_not_end_a_manual_stop(tmp_path: Path) -> None:
    stops = PackageStops(tmp_path)
    assert await stops.upgrade("db", 100.0) is Upgrade.NONE
    process(tmp_path, Path(SCRIPT).name, "/bin/sh", SCRIPT)
    assert await stops.upgrade("db", 100.0) is Upgrade.NONE


async def test_an_upgrade_that_ended_before_the_first_check_counts(tmp_path: Path) -> None:
    status = tmp_path / "var/lib/dpkg/status"
    status.parent.mkdir(parents=True)
    status.touch()
    os.utime(status, (101, 101))
    assert await PackageStops(tmp_path).upgrade("db", 100.0) is Upgrade.FINISHED
    assert await PackageStops(tmp_path).upgrade("db", 102.0) is Upgrade.NONE


@pytest.mark.parametrize(
    ("variable", "found"),
    [("USER=root", Upgrade.NONE), ("DPKG_MAINTSCRIPT_PACKAGE=db", Upgrade.RUNNING)],
)
async def test_during_an_upgrade_the_caller_of_systemctl_decides(
    tmp_path: Path, variable: str, found: Upgrade
) -> None:
    (tmp_path / "var/lib/dpkg").mkdir(parents=True)
    process(tmp_path, Path(SCRIPT).name, "/bin/sh", SCRIPT)
    (tmp_path / "proc/7").rename(tmp_path / "proc/6")
    process(tmp_path, "systemctl", "systemctl", "stop", "db")
    (tmp_path / "proc/7/environ").write_text(variable)
    assert await PackageStops(tmp_path).upgrade("db", 100.0) is found
    assert await PackageStops(tmp_path).upgrade("unrelated", 100.0) is Upgrade.RUNNING


async def test_a_manual_stop_by_pattern_wins_over_another_package(tmp_path: Path) -> None:
    (tmp_path / "var/lib/dpkg").mkdir(parents=True)
    for pid, unit, variable in ((1, "d*", "HOME=/"), (2, "web", "DPKG_MAINTSCRIPT_PACKAGE=web")):
        (folder := tmp_path / f"proc/{pid}").mkdir(parents=True)
        (folder / "cmdline").write_text(f"systemctl\0stop\0{unit}")
        (folder / "environ").write_text(variable)
    assert await PackageStops(tmp_path).upgrade("db", 100.0) is Upgrade.NONE


async def test_an_upgrade_that_never_ends_is_not_waited_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("reconciler.adapters.linux.package_manager.UPGRADE_S", 0.0)
    process(tmp_path, Path(SCRIPT).name, "/bin/sh", SCRIPT)
    assert await PackageStops(tmp_path).upgrade("db", 100.0) is Upgrade.FINISHED
