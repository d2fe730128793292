"""What init and join ask systemd, with a `systemctl` that writes down its arguments; and what the
agent tells systemd."""

import os
import re
import socket
import subprocess
from pathlib import Path

import pytest

from clusterctl.bootstrap import units
from clusterctl.bootstrap.witness_machine import units_of
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.adapters.linux.notify import READY, notify
from reconciler.spare import SparePaths
from tests.system.packaging.maintainer_scripts import script_below

UNITS = Path(__file__).parents[3] / "packaging/systemd"
SYSTEMCTL = """#!/bin/sh
echo "$*" >>"{log}"
[ "$1" = is-active ] && exit {active}
[ "$1" = "{refused}" ] && {{ echo "Unit is masked." >&2; exit 1; }}
exit 0
"""


@pytest.fixture
def systemctl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder first in PATH; `write` puts a systemctl there."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    return tmp_path


def write(folder: Path, *, active: int = 3, refused: str = "nothing") -> Path:
    log = folder / "log"
    program = folder / "systemctl"
    program.write_text(SYSTEMCTL.format(log=log, active=active, refused=refused))
    program.chmod(0o700)
    return log


def test_units_are_enabled_and_started_without_waiting_for_a_quorum(systemctl: Path) -> None:
    log = write(systemctl)
    units.start([units.ETCD, units.AGENT])
    assert log.read_text().splitlines() == [
        "enable --quiet clusterctl-etcd.service clusterctl-agent.service",
        "start --no-block clusterctl-etcd.service clusterctl-agent.service",
    ]


@pytest.mark.parametrize("refused", ["enable", "start"])
def test_what_systemd_refuses_is_told(systemctl: Path, refused: str) -> None:
    write(systemctl, refused=refused)
    with pytest.raises(BootstrapError, match=r"clusterctl-etcd\.service cannot .* is masked"):
        units.start([units.ETCD])


def test_a_foreign_etcd_is_not_touched(systemctl: Path) -> None:
    log = write(systemctl, active=0)
    with pytest.raises(BootstrapError, match=r"systemctl disable --now etcd\.service"):
        units.refuse_foreign_etcd()
    assert log.read_text().splitlines() == ["is-active --quiet etcd.service"]
    write(systemctl, active=3)
    units.refuse_foreign_etcd()


def test_a_systemctl_that_hangs_ends_in_a_sentence(
    systemctl: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = systemctl / "systemctl"
    program.write_text("#!/bin/sh\nexec sleep 60\n")
    program.chmod(0o700)
    monkeypatch.setattr(units, "CALL_TIMEOUT_S", 0.05)
    with pytest.raises(BootstrapError, match="repeat this command"):
        units.start([units.ETCD])


def test_without_systemd_or_units_nothing_is_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(units, "SYSTEMD_RUNS", tmp_path)
    monkeypatch.setattr(units, "UNIT_DIRECTORIES", (tmp_path / "units",))
    assert not units.are_installed()
    (tmp_path / "units").mkdir()
    (tmp_path / "units" / units.AGENT).touch()
    assert units.are_installed()
    monkeypatch.setattr(units, "SYSTEMD_RUNS", tmp_path / "none")
    assert not units.are_installed()


def test_units_that_are_started_are_packaged() -> None:
    by_hand = ["clusterctl-sync.service"]
    packaged = {path.name for path in UNITS.glob("clusterctl-*")}
    started = {units.ETCD, units.AGENT, units.ENROLMENT, units.DRAIN, units.STATUS}
    started |= {name.replace("@demo", "@") for name in units_of(Layout(witness_of="demo"))}
    assert {*started, units.SPARE, units.SPARE_PATH, *by_hand} == packaged
    for path in UNITS.glob("clusterctl-*"):
        assert re.search(
            r"^ConditionPathExists=/etc/clusterctl(-witness/%i)?/", path.read_text(), re.MULTILINE
        )


def values(unit: str, key: str) -> list[str]:
    return " ".join(re.findall(rf"^{key}=(.*)$", (UNITS / unit).read_text(), re.MULTILINE)).split()


def test_the_spare_starts_with_its_folder_and_needs_no_enabling() -> None:
    folder = [str(SparePaths(Path(), Path("/var/lib/clusterctl"), Path()).own(""))]
    assert values(units.SPARE_PATH, "PathExists") == values(units.SPARE, "ReadWritePaths") == folder
    for unit in (units.AGENT, units.ETCD):
        assert units.SPARE_PATH in values(unit, "Wants")
    # systemd would trigger a service with any other condition again and again
    conditions = values(units.SPARE, r"Condition\w+")
    assert conditions == [*values(units.SPARE_PATH, r"Condition\w+"), *folder]
    assert values(units.SPARE, "Restart") == ["always"]
    assert not values(units.SPARE, "(?:PartOf|BindsTo|Requires)")  # it outlives agent and member


def run_script(name: str, root: Path, *arguments: str) -> None:
    """Run a script of the package with its paths moved below `root`."""
    (root / "run/systemd/system").mkdir(parents=True)
    (root / "opt/clusterctl/lib").mkdir(parents=True)
    script = "alias dpkg-divert=true\n" + script_below(root, name)
    subprocess.run(["sh", "-c", script, name, *arguments], check=True, timeout=60)


@pytest.mark.parametrize("holds", [False, True])
def test_an_upgrade_restarts_only_a_spare_that_waits(systemctl: Path, holds: bool) -> None:
    log = write(systemctl)
    holder = SparePaths(Path(), systemctl / "var/lib/clusterctl", Path()).holder
    if holds:
        holder.parent.mkdir(parents=True)
        holder.touch()
    run_script("postinst", systemctl, "configure", "0.2.0")
    assert f"try-restart {units.AGENT}" in log.read_text()
    assert (units.SPARE in log.read_text()) is not holds


def test_a_removal_stops_the_spare_and_its_trigger(systemctl: Path) -> None:
    log = write(systemctl)
    run_script("prerm", systemctl, "remove")
    assert f"stop {units.SPARE_PATH} {units.SPARE}" in log.read_text().splitlines()


def test_services_outlive_the_agents_unit() -> None:
    text = (UNITS / units.AGENT).read_text()
    for line in ("KillMode=process", "OOMPolicy=continue", "TasksMax=infinity", "Restart=always"):
        assert f"\n{line}\n" in text


def test_a_shutdown_drains_before_anything_that_it_needs_is_stopped() -> None:
    text = (UNITS / units.DRAIN).read_text()
    after = " ".join(re.findall(r"^After=(.*)$", text, re.MULTILINE)).split()
    assert {units.AGENT, units.ETCD, units.SPARE, "network-online.target"} <= set(after)
    # else sessions are closed, and idle mounts taken away, while groups use them
    assert {"open-iscsi.service", "multipathd.service", "remote-fs.target"} <= set(after)
    assert "RemainAfterExit=yes" in text
    assert "PartOf=" not in text  # a restart of the agent is no shutdown
    assert "is-system-running" in text
    assert "\nTimeoutStopSec=infinity\n" in text  # the groups' own timeouts end the command
    wanted = " ".join(re.findall(r"^Wants=(.*)$", text, re.MULTILINE)).split()
    assert {"virt-guest-shutdown.target", "resource-agents-deps.target"} <= {*wanted} & {*after}
    assert {"libvirtd.service", "virtqemud.service"} <= set(after)


def test_a_daemon_in_a_login_session_runs_until_the_drain_has_ended() -> None:
    """The agents `galera` and `redis` start theirs through `su` or `runuser`."""
    assert values("session-.scope.d/clusterctl.conf", "Before") == [units.DRAIN]


@pytest.mark.parametrize("abstract", [False, True])
def test_the_agent_tells_systemd_that_it_is_ready(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, abstract: bool
) -> None:
    name = f"@{tmp_path}" if abstract else str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0{name[1:]}" if abstract else name)
        monkeypatch.setenv("NOTIFY_SOCKET", name)
        assert notify(READY, "STATUS=well") is None
        assert manager.recv(100) == b"READY=1\nSTATUS=well"


def test_an_agent_without_an_ear_goes_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "none"))
    assert notify(READY)
    monkeypatch.delenv("NOTIFY_SOCKET")
    assert notify(READY) is None
