"""Maintenance on three servers that boot systemd, as an administrator does it.

`site` is a unit of systemd with an address, a monitor and a job. `db` writes to a mirrored disk.
"""

import random
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import pytest

from tests.support.actions.typed import ctl, events, owners, shown, until_well
from tests.support.faults.rolling_upgrade_setup import MIRRORED
from tests.support.lab.lab_under_test import (
    SOURCE,
    LabUnderTest,
    clusterctl,
    eventually,
    needs_systemd_lab,
)

pytestmark = [pytest.mark.timeout(900), *needs_systemd_lab, pytest.mark.long]

SERVERS = ("n1", "n2", "n3")
UNIT = """[Service]
ExecStart=/usr/bin/sleep infinity
ExecStop=/bin/sh -c 'while test -e /srv/slow; do touch /srv/stopping; sleep 0.2; done'
"""
SITE = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: site}
spec: {servers: [n1, n2, n3], after: [{group: db}]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: site-address}
spec: {group: site, type: floating-ip, address: 10.77.2.110}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: site-server}
spec: {group: site, type: service, unit: site.service, byHand: revert}
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: site-runs}
spec: {type: service, target: resource/site-server, unit: site.service, interval: 2s, timeout: 6s}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: site-report}
spec:
  group: site
  type: job
  schedule: "*:*:0/5"
  command: [sh, -c, 'echo $CLUSTER_TICK $CLUSTER_SERVER | tee -a /srv/ticks']
"""
ACTIONS = (
    *("resource_started", "resource_stopped", "group_granted", "group_release_requested"),
    *("fence_requested", "machine_reset", "recovery_started", "job_started"),
)
NEWER_ETCD = SOURCE / ".tools/etcd-trixie/usr/bin/etcd"


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory = tmp_path_factory.mktemp("maintenance") / "d"
    with LabUnderTest.running(directory, "--systemd", "--profile", "wan") as lab:
        (directory / "shared/site.service").write_text(UNIT)
        for server in SERVERS:
            lab.output(server, "cp", "/srv/site.service", "/etc/systemd/system")
            lab.output(server, "systemctl", "daemon-reload")
        (directory / "specs.yaml").write_text(f"{MIRRORED.replace('0.01', '0.5')}---{SITE}")
        ctl("apply", "-f", str(directory / "specs.yaml"))
        yield lab


@pytest.fixture
def lab(three: LabUnderTest) -> Iterator[LabUnderTest]:
    until_well()
    yield three
    ctl("events", "--since", "3m")
    ticks = [line.split()[0] for line in ticks_of(three)]
    assert len(ticks) == len(set(ticks))


@contextmanager
def slow_stop(lab: LabUnderTest) -> Iterator[None]:
    """Keep a stop of `site` from ending before the block does."""
    (lab.directory / "shared/stopping").unlink(missing_ok=True)
    (lab.directory / "shared/slow").touch()
    try:
        yield
    finally:
        (lab.directory / "shared/slow").unlink()


def ticks_of(lab: LabUnderTest) -> list[str]:
    path = lab.directory / "shared/ticks"
    return path.read_text().splitlines() if path.exists() else []


def boots() -> dict[str, str]:
    return {server["name"]: server["bootId"] for server in shown("status")["servers"]}


def resource(name: str) -> Any:
    return shown("describe", f"resource/{name}")["status"]


def test_a_paused_cluster_lets_a_person_restart_everything(lab: LabUnderTest) -> None:
    before, home = (owners(), boots()), owners()["site"]
    ctl("pause", "--for", "30m", "--reason", "new libc")
    assert "the cluster is paused until" in ctl("status")
    assert "next: clusterctl resume" in ctl("move", "site", code=5)
    seen = events(*ACTIONS)
    units = [(server, f"clusterctl-{unit}") for server in SERVERS for unit in ("agent", "etcd")]
    units.append((home, "site"))
    order = random.Random(1)
    for verb in ("restart", "stop", "start"):
        for server, unit in order.sample(units, len(units)):
            # etcd has started when it has a quorum, so a person would not wait for it.
            lab.output(server, "systemctl", verb, unit, *["--no-block"] * (verb == "start"))
    eventually(lambda: "nothing will be" in ctl("resume", "--dry-run", code=None), "all back", 120)

    lab.output(home, "systemctl", "kill", "--signal", "KILL", "site")
    eventually(lambda: resource("site-server")["state"] == "failed", "the end is seen", 60)
    assert f"site-server is failed, so it is started on {home}" in ctl("resume", code=5)
    lab.output(home, "systemctl", "start", "site")
    pid = lab.output(home, "systemctl", "show", "-P", "MainPID", "site")
    eventually(lambda: "nothing will be" in ctl("resume", "--dry-run", code=None), "it runs", 60)
    assert events(*ACTIONS) == seen
    ticks = ticks_of(lab)
    ctl("resume")
    eventually(lambda: len(ticks_of(lab)) > len(ticks) + 1, "the job runs again", 60)
    until_well()
    assert {event["name"] for event in events(*ACTIONS) if event not in seen} == {"job_started"}
    assert lab.output(home, "systemctl", "show", "-P", "MainPID", "site") == pid
    assert (owners(), boots()) == before


def test_a_drain_ends_by_itself_and_its_groups_come_back(lab: LabUnderTest) -> None:
    before = owners()
    assert "these groups move back: site" in ctl(
        "drain", before["site"], "--until", "20s", "--move-back"
    )
    assert owners() != before
    eventually(lambda: owners() == before, "the way back", 120)
    eventually(lambda: len({line.split()[1] for line in ticks_of(lab)}) == 2, "ticks on both")


def test_an_update_halts_at_a_failure_and_goes_on(lab: LabUnderTest) -> None:
    """It also replaces the agent that runs it, and etcd by that of the next Debian release."""
    script = ["test $CLUSTER_SERVER != n2 -o -e /srv/mended || { echo no space; exit 100; }"]
    script += ["systemctl restart clusterctl-agent", "echo $CLUSTER_SERVER >> /srv/updated"]
    if NEWER_ETCD.exists():
        (lab.directory / "shared/etcd").write_bytes(NEWER_ETCD.read_bytes())
        script.append("install /srv/etcd /usr/bin/etcd")
    (lab.directory / "shared/update").write_text("\n".join(script))
    before, seen = boots(), events("group_granted", "fence_requested")
    run = ("update", "run", "--command", "sh -e /srv/update", "--reboot", "--settle", "2s")
    said = ctl(*run, code=6)
    assert "on n2, the command exited with code 100" in said
    assert "| no space" in said
    assert boots()["n2"] == before["n2"]
    (lab.directory / "shared/mended").touch()
    assert "is done (3 of 3 servers)" in ctl("update", "resume")
    assert sorted((lab.directory / "shared/updated").read_text().split()) == list(SERVERS)
    assert not set(boots().values()) & set(before.values())
    new = [event for event in events("group_granted", "fence_requested") if event not in seen]
    assert Counter(event["fields"].get("group") for event in new) == {"site": 1, "db": 1}
    for server in SERVERS if NEWER_ETCD.exists() else ():
        journal = lab.output(server, "journalctl", "-b", "-u", "clusterctl-etcd")
        assert '"etcd-version":"3.5.' in journal


def test_a_cancelled_update_touches_no_further_server(lab: LabUnderTest) -> None:
    before = boots()
    failing = "sh -c 'echo $CLUSTER_SERVER >> /srv/tried; exit 1'"
    ctl("update", "run", "--command", failing, "--reboot", code=6)
    (tried,) = (lab.directory / "shared/tried").read_text().split()
    ctl("undrain", tried, code=5)
    assert "cancelled" in ctl("update", "cancel")
    assert "no update is in progress" in ctl("update", "resume", code=5)
    assert f"clusterctl undrain {tried}" in ctl("status")
    ctl("undrain", tried)
    until_well()
    assert (lab.directory / "shared/tried").read_text().split() == [tried]
    assert boots() == before


def test_a_server_is_rebooted_by_a_command_that_is_typed_on_it(lab: LabUnderTest) -> None:
    home, before, seen = owners()["site"], boots(), events("fence_requested")
    typed = ("clusterctl", "server", "reboot", home, "--yes-i-mean", home)
    ended = clusterctl("lab", "exec", home, "--", *typed, check=False)  # by the reboot
    assert f"{home}: rebooting" in ended.stdout
    until_well()
    assert [server for server, boot in boots().items() if boot != before[server]] == [home]
    assert home not in owners().values()
    assert events("fence_requested") == seen


def test_a_reboot_is_called_off_while_the_groups_leave(lab: LabUnderTest) -> None:
    home, before = owners()["site"], boots()
    with slow_stop(lab):
        ctl("server", "reboot", home, "--yes-i-mean", home, "--no-wait")
        eventually((lab.directory / "shared/stopping").exists, "site is being stopped", 60)
        assert "cancelled" in ctl("server", "cancel")
    until_well()
    assert boots() == before


def test_a_halted_reboot_of_the_cluster_is_resumed(lab: LabUnderTest) -> None:
    before, placed, seen = boots(), owners(), events("fence_requested")
    shutdown = ("cluster", "shutdown", "--yes-i-mean", shown("status")["cluster"])
    with slow_stop(lab):
        assert "cluster resume" in ctl(*shutdown, "--reboot", "--step-timeout", "10s", code=6)
        assert boots() == before
    assert "the servers reboot now" in ctl(*shutdown, "--resume")

    def have_booted() -> bool:
        said = ctl("status", "-o", "json", code=None)
        return "bootId" in said and not any(boot in said for boot in before.values())

    eventually(have_booted, "all have rebooted", 240)
    until_well()
    assert (owners(), events("fence_requested")) == (placed, seen)


def test_a_server_is_shut_down_but_not_a_second_one(lab: LabUnderTest) -> None:
    seen = events("fence_requested")
    ctl("server", "shutdown", "n1", "--yes-i-mean", "n1")
    eventually(lambda: lab.server("n1")["power"] == "off", "n1 is off", 120)
    assert "lose its quorum" in ctl("server", "reboot", "n2", "--yes-i-mean", "n2", code=5)
    lab.lab("power", "n1", "on")
    until_well()
    assert events("fence_requested") == seen


def test_after_a_shutdown_of_the_cluster_all_runs_where_it_ran(lab: LabUnderTest) -> None:
    ctl("move", "site", "--to", "n3")
    told, epoch = (
        ("group_stopped", "group_online", "fence_requested"),
        resource("site-server")["epoch"],
    )
    last = {"group": "site", "epoch": epoch}.items()
    eventually(lambda: any(last <= e["fields"].items() for e in events(*told)), "the move is told")
    before, seen = owners(), events(*told)
    ctl("cluster", "shutdown", "--yes-i-mean", shown("status")["cluster"])
    eventually(lambda: all(lab.server(s)["power"] == "off" for s in SERVERS), "all are off", 180)
    counted = int((lab.directory / "shared/counted").read_text())
    with ThreadPoolExecutor() as hands:  # each waits for a boot, which ends with the store's quorum
        list(hands.map(lambda server: clusterctl("lab", "power", server, "on"), SERVERS))
    eventually(lambda: len(events(*told)) >= len(seen) + 4, "both groups are online", 180)
    until_well()
    assert owners() == before
    new = [event for event in events(*told) if event not in seen]
    assert [event["fields"].get("group") for event in new] == ["site", "db", "db", "site"]
    assert int(lab.output(before["db"], "stat", "-c", "%s", "/srv/data/rows")) >= 8 * counted


def test_a_job_goes_on_after_a_crash(lab: LabUnderTest) -> None:
    home = owners()["site"]
    lab.lab("crash", home)

    def ran_elsewhere() -> bool:
        run = resource("site-report")["job"]["lastRun"]
        is_new = run["server"] != home and run["exitCode"] == 0
        return is_new and run["output"].strip() in ticks_of(lab)

    eventually(ran_elsewhere, "a run on the next server, with its own output", 120)
    assert "site-report" in ctl("status")


def test_a_stopped_command_of_lab_exec_does_not_hold_up_a_reboot(lab: LabUnderTest) -> None:
    before = boots()
    clusterctl(
        "lab", "exec", "n3", "--", "sh", "-c", "systemctl reboot; kill -STOP $$", check=False
    )
    until_well()
    assert boots()["n3"] != before["n3"]
