"""Servers of a lab that boot a systemd of their own: as real as those without, and as harmless."""

import contextlib
import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from clusterctl.lab import firmware
from tests.support.lab.lab_under_test import LabUnderTest, eventually, needs_systemd_lab, traces

pytestmark = [*needs_systemd_lab, pytest.mark.long]

UNIT = """\
[Service]
ExecStart=/bin/sleep infinity

[Install]
WantedBy=multi-user.target
"""
# systemd's own, and what the cluster needs
EXPECTED = {
    "clusterctl-agent.service",
    "clusterctl-drain.service",
    "clusterctl-enrolment.service",
    "clusterctl-etcd.service",
    "clusterctl-status.service",
    "dbus.service",
    "systemd-journal-flush.service",
    "systemd-journald.service",
    "systemd-remount-fs.service",
    "systemd-tmpfiles-setup.service",
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory = tmp_path_factory.mktemp("systemd") / "d"
    with LabUnderTest.running(directory, "--systemd") as made:
        yield made


@pytest.fixture(autouse=True)
def _all_running(lab: LabUnderTest) -> None:
    """Whatever the test before left behind, this one begins with three running servers."""
    for server in lab.lab("status")["servers"]:
        if server["state"] != "running":
            lab.lab("power", server["name"], "on")


def start_unit(lab: LabUnderTest, server: str, *options: str) -> str:
    """Write a unit as an administrator does, and enable it; return the pid of its process."""
    path = "/etc/systemd/system/sleeper.service"
    lab.output(server, "sh", "-c", f"cat >{path} <<'END'\n{UNIT}END")
    lab.output(server, "systemctl", "daemon-reload")
    lab.output(server, "systemctl", "enable", "--now", "sleeper")
    return lab.output(server, "systemctl", "show", "-P", "MainPID", "sleeper").strip()


def test_each_server_starts_what_the_cluster_needs_and_nothing_of_this_machine(
    lab: LabUnderTest,
) -> None:
    for server in ("n1", "n2", "n3"):
        assert lab.output(server, "systemctl", "is-system-running") == "running\n"
        shown = ("systemctl", "list-units", "-o", "json", "--type=service", "--state=active")
        active = {unit["unit"] for unit in json.loads(lab.output(server, *shown))}
        assert active <= EXPECTED
        assert {"clusterctl-agent.service", "clusterctl-etcd.service"} <= active
        processes = lab.server(server)["processes"]
        assert processes["agent"]
        assert processes["pulse"]


def test_each_server_has_a_bus_and_a_journal_of_its_own(lab: LabUnderTest) -> None:
    ask = ("busctl", "call", "org.freedesktop.DBus", "/", "org.freedesktop.DBus", "GetId")
    assert len({lab.output(server, *ask) for server in ("n1", "n2", "n3")}) == 3
    assert "etcd" in lab.output("n2", "journalctl", "-u", "clusterctl-etcd", "--no-pager")


def test_a_unit_of_a_user_runs_and_starts_again_after_a_crash(lab: LabUnderTest) -> None:
    start_unit(lab, "n3")
    lab.output("n3", "sh", "-c", "echo d > /usr/kept; echo m > /run/memory; echo m > /tmp/memory")
    boot = lab.server("n3")["bootId"]
    lab.lab("crash", "n3")
    assert lab.bmc("n3", "status") == "Chassis Power is on"
    lab.lab("power", "n3", "on")
    assert lab.server("n3")["bootId"] != boot
    assert lab.output("n3", "systemctl", "is-active", "sleeper") == "active\n"
    assert lab.output("n3", "cat", "/usr/kept") == "d\n"
    assert lab.run("n3", "ls", "/run/memory")[0] != 0
    assert lab.run("n3", "ls", "/tmp/memory")[0] != 0
    assert not Path("/usr/kept").exists()


def test_a_reboot_inside_boots_that_server_only(lab: LabUnderTest) -> None:
    boots = {name: lab.server(name)["bootId"] for name in ("n1", "n2", "n3")}
    lab.run("n3", "systemctl", "reboot")
    eventually(lambda: lab.server("n3")["bootId"] not in (None, boots["n3"]), "n3 boots", 90)
    assert [lab.server(name)["bootId"] for name in ("n1", "n2")] == [boots["n1"], boots["n2"]]


def test_a_server_that_switches_itself_off_is_off(lab: LabUnderTest) -> None:
    lab.run("n3", "systemctl", "poweroff", "--force", "--force")
    eventually(lambda: lab.server("n3")["power"] == "off", "n3 is off")


def test_the_stand_in_for_the_system_request_key_crashes_the_server(lab: LabUnderTest) -> None:
    lab.output("n3", "sh", "-c", f"printf c >{firmware.KEYS}")  # never the key itself
    eventually(lambda: lab.server("n3")["state"] == "crashed", "n3 has crashed")


def test_nothing_is_left_when_every_process_was_killed(tmp_path: Path) -> None:
    lab = LabUnderTest.start(tmp_path / "a", "--bare", "--systemd", "--servers", "1")
    try:
        for processes in lab.plan.cgroup.rglob("cgroup.procs"):
            for pid in map(int, processes.read_text().split()):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
    finally:
        lab.down()
    assert traces(lab.directory) == []
    assert not Path("/run/systemd/nspawn/propagate/n1").exists()


@pytest.mark.long
def test_the_status_service_starts_and_stops_with_the_agent(lab: LabUnderTest) -> None:
    ask = "from clusterctl.quick_status.client import ask; print(ask(['status']))"

    def answers() -> bool:
        return "Cluster demo" in lab.output("n1", "/opt/clusterctl/bin/python", "-c", ask)

    eventually(answers, "the service answers")
    lab.output("n1", "systemctl", "stop", "clusterctl-agent")
    try:
        assert not answers()
        assert "Cluster demo" in lab.output("n1", "clusterctl", "status")
    finally:
        lab.output("n1", "systemctl", "start", "clusterctl-agent")
    eventually(answers, "the service answers again")
