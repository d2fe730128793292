"""Services as packages ship them survive upgrades, crashes, slow recoveries and reboots."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, eventually, in_process, needs_systemd_lab

RELEASE = max((path.name for path in Path("/etc/postgresql").glob("*")), default="")
pytestmark = [*needs_systemd_lab, pytest.mark.long]
needs_postgresql = pytest.mark.skipif(not RELEASE, reason="PostgreSQL is not installed")

SLOW = """\
work() { sleep "$(cat /run/$1 2>/dev/null || echo 0)"; echo "$(hostname) $1" >>/srv/slow.log; }
# A keep-alive that arrives just after the stop began makes systemd arm the watchdog again.
trap 'systemd-notify WATCHDOG_USEC=900000000; work flush; exit 0' TERM
work recovery
systemd-notify --ready
while :; do test -e /run/hang && rm /run/hang && sleep 999; systemd-notify WATCHDOG=1; sleep 1; done
"""
UNIT = """\
[Unit]
After=multi-user.target
[Service]
Type=notify
NotifyAccess=all
KillMode=mixed
ExecStart=/bin/sh /etc/slow.sh
TimeoutSec=900
WatchdogSec=8
LimitCORE=0
[Install]
WantedBy=multi-user.target
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    shown = (("status",), ("events", "--since", "10m"))
    directory = tmp_path_factory.mktemp("services") / "d"
    with LabUnderTest.running(directory, "--systemd", shown=shown) as made:
        yield made


def run(*arguments: str) -> str:
    status, output, errors = in_process(*arguments)
    assert status == 0, errors + output
    return errors + output


def deploy(lab: LabUnderTest, group: str, unit: str) -> None:
    objects = (
        ("Group", {"servers": ["n1", "n2"]}),
        ("Resource", {"group": group, "type": "service", "unit": unit}),
    )
    head = {"apiVersion": "clusterctl/v1", "metadata": {"name": group}}
    path = lab.directory / f"{group}.yaml"
    path.write_text("\n---\n".join(json.dumps({**head, "kind": k, "spec": s}) for k, s in objects))
    run("apply", "-f", str(path))
    run("wait", f"group/{group}", "--for", "online", "--timeout", "90s")
    run("move", group, "--to", "n1")


def database_pid(lab: LabUnderTest, server: str) -> str:
    """Return the pid of a PostgreSQL that answers, or ""."""
    script = f"pg_isready -q && cat /run/postgresql/{RELEASE}-main.pid"
    return lab.run(server, "sh", "-c", script)[1].strip()


@needs_postgresql
def test_the_database_behind_an_umbrella_is_restarted_and_runs_once(lab: LabUnderTest) -> None:
    deploy(lab, "db", "postgresql.service")
    before = database_pid(lab, "n1")
    lab.output("n1", "kill", "-KILL", before)
    lab.run("n2", "systemctl", "start", f"postgresql@{RELEASE}-main")
    eventually(lambda: database_pid(lab, "n1") not in ("", before), "it is restarted", 90)
    eventually(lambda: not database_pid(lab, "n2"), "the stray instance is stopped", 90)
    run("stop", "group/db")
    assert lab.run("n1", "pgrep", "-x", "postgres")[1] == ""


@needs_postgresql
def test_the_database_is_back_after_a_package_upgrade(lab: LabUnderTest) -> None:
    manual = f"echo manual >/etc/postgresql/{RELEASE}/main/start.conf && systemctl daemon-reload"
    for server in ("n1", "n2"):
        lab.output(server, "sh", "-c", manual)
    deploy(lab, "instance", f"postgresql@{RELEASE}-main.service")
    before = database_pid(lab, "n1")
    lab.output("n1", "dpkg-reconfigure", "-f", "noninteractive", f"postgresql-{RELEASE}")
    eventually(lambda: database_pid(lab, "n1") not in ("", before), "it is started again", 90)
    run("stop", "group/instance")


@pytest.fixture(scope="module")
def log(lab: LabUnderTest) -> Path:
    """The log of a slow service that runs on n1."""
    install = 'echo "$0" >/etc/slow.sh; echo "$1" >/etc/systemd/system/slow.service'
    for server in ("n1", "n2"):
        lab.output(server, "sh", "-c", install, SLOW, UNIT)
    deploy(lab, "slow", "slow.service")
    return lab.directory / "shared/slow.log"


def test_a_missed_watchdog_leads_to_a_restart_with_a_long_recovery(
    lab: LabUnderTest, log: Path
) -> None:
    log.write_text("")
    lab.output("n1", "sh", "-c", "echo 33 >/run/recovery; touch /run/hang")
    eventually(lambda: bool(log.read_text()), "the recovery finishes", 150)
    assert log.read_text() == "n1 recovery\n"


def test_a_reboot_waits_for_a_long_stop_and_an_untidy_standby_takes_over(
    lab: LabUnderTest, log: Path
) -> None:
    lab.output("n2", "systemctl", "enable", "slow")
    log.write_text("")
    lab.run("n1", "sh", "-c", "echo 78 >/run/flush; systemctl reboot")
    eventually(lambda: "n2" in log.read_text(), "n2 takes over", 200)
    assert log.read_text().splitlines() == ["n1 flush", "n2 recovery"]
    assert "n2: slow.service starts at boot" in in_process("status")[1]
    events = run("events", "--since", "10m", "-o", "json")
    assert "fence_requested" not in events
    assert "resource_killed" not in events
