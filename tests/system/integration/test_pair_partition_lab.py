"""Who wins when the servers of a pair lose contact, and when nobody is fenced."""

import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from tests.support.lab import pair_lab as pair
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.lab.pair_lab import SERVERS, WAIT_S
from tests.support.mirror.operator_lab_setup import online

pytestmark = [*needs_lab, pytest.mark.long]

SPECS = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: db}
spec: {servers: [n1, n2]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: program}
spec: {group: db, type: application, command: [sleep, "86400"]}
"""
DISK = "/srv/heartbeats"
PATHS = {
    "serial": {name: f"/srv/serial-{name}" for name in SERVERS},
    "disk": dict.fromkeys(SERVERS, DISK),
}
UPSETS = ("fence_requested", "group_frozen", "pair_forked")
PAST_THE_FENCE_S = 10.0
"""Longer than the stall tolerance and the fence delay."""


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    with pair.running_pair(tmp_path_factory.mktemp("pair")) as lab:
        pair.apply(lab, SPECS)
        lab.output("n1", "truncate", "-s", "4M", DISK)
        lab.output("n1", "clusterctl", "disk", "prepare", DISK)
        yield lab


@pytest.fixture
def lab(servers: LabUnderTest) -> Iterator[LabUnderTest]:
    """The pair, protected, with the only group on n1. So n1 wins unless a target decides."""
    with pair.events_shown(servers):
        pair.mend(servers)
        if online(*SERVERS) != "n1":
            clusterctl("move", "db", "--to", "n1")
        yield servers


def runs(lab: LabUnderTest, server: str) -> str:
    """Return the process ID of the group's program, or ""."""
    return lab.run(server, "pgrep", "-fx", "sleep 86400")[1]


def wait_for_takeover(lab: LabUnderTest) -> None:
    eventually(lambda: not all(pair.is_on(lab, name) for name in SERVERS), "a fence", WAIT_S)
    assert pair.is_on(lab, "n2")
    eventually(lambda: bool(runs(lab, "n2")), "n2 runs the group", WAIT_S)
    assert (pair.is_on(lab, "n1"), pair.holders(lab)) == (False, ["n2"])


def test_a_short_freeze_causes_nothing(lab: LabUnderTest) -> None:
    before = runs(lab, "n1"), pair.count(lab, *UPSETS, "spare_vote_taken")
    for name in SERVERS:
        lab.lab("pause", name)
        time.sleep(2)
        lab.lab("resume", name)
        time.sleep(PAST_THE_FENCE_S / 2)
    assert (runs(lab, "n1"), pair.count(lab, *UPSETS, "spare_vote_taken")) == before


@pytest.mark.parametrize("target", ["{}", "http://{}:8080/"], ids=["ping", "http"])
def test_an_owner_that_reaches_no_target_loses(lab: LabUnderTest, target: str) -> None:
    address = lab.plan.node("client").addresses["public"]
    pair.change(lab, "cluster", pair={"targets": [target.format(address)]})
    if target != "{}":
        serve = f"python3 -S -m http.server --bind {address} --directory /srv 8080"
        lab.output("client", "sh", "-c", f"setsid {serve} </dev/null >/dev/null 2>&1 &")
        eventually(lambda: lab.reaches("n2", address, 8080), "the target answers", WAIT_S)
    lab.lab("cut", "n1", "--network", "all")
    wait_for_takeover(lab)


@pytest.mark.parametrize("kind", PATHS)
def test_a_server_that_is_heard_on_another_path_is_not_fenced(lab: LabUnderTest, kind: str) -> None:
    path = {"name": kind, "type": kind, "devices": PATHS[kind]}
    pair.change(lab, "cluster", pair={}, heartbeatPaths=[path])
    time.sleep(2)  # several heartbeats on the new path
    before = runs(lab, "n1"), pair.count(lab, *UPSETS)
    lab.lab("cut", "n1", "--network", "all", "--from", "n2")
    eventually(lambda: pair.holders(lab) == ["n1"], "n2 yields the vote", WAIT_S)
    time.sleep(PAST_THE_FENCE_S)
    pair.mend(lab)
    assert (runs(lab, "n1"), pair.count(lab, *UPSETS)) == before


def test_a_bmc_that_always_says_on_is_no_proof(lab: LabUnderTest) -> None:
    pair.change(lab, "cluster", heartbeatPaths=[])
    lab.lab("bmc", "n1", "says-on")
    lab.lab("crash", "n1")
    eventually(lambda: pair.condition(lab, "n2") == "fence-failed", "n2 gives up", WAIT_S)
    assert (runs(lab, "n2"), pair.holders(lab)) == ("", [])
    lab.lab("bmc", "n1", "ok")
    wait_for_takeover(lab)


def test_a_poison_pill_is_a_proof(lab: LabUnderTest) -> None:
    path = {"name": "disk", "type": "disk", "devices": PATHS["disk"], "mailbox": "2s"}
    pair.change(lab, "cluster", heartbeatPaths=[path])
    pill = {"type": "poison-pill", "disk": DISK, "server": "n1"}
    watchdog = {"device": "/run/watchdog", "timeout": "5s"}
    fencing = pair.spec_of("server/n1")["spec"]["fencing"]
    fencing["levels"].append(pill)
    pair.change(lab, "server/n1", watchdog=watchdog, fencing=fencing)
    clusterctl("drain", "n1")
    drill = [sys.executable, "-m", "clusterctl.app", "fence", "drill", "n1", "--yes-i-mean", "n1"]
    with subprocess.Popen([*drill, "--level", "1"]) as process:
        eventually(lambda: not pair.is_on(lab, "n1") or process.poll() is not None, "off", WAIT_S)
        lab.lab("power", "n1", "on")  # the lab's watchdog cuts the power, where a real one resets
        assert process.wait(2 * WAIT_S) == 0
    clusterctl("undrain", "n1")
    pair.mend(lab)
    if online(*SERVERS) != "n1":
        clusterctl("move", "db", "--to", "n1")
    lab.lab("bmc", "n1", "dead")
    lab.lab("power", "n1", "off")
    wait_for_takeover(lab)
