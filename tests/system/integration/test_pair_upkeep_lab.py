"""Maintenance on a pair: the store stays, and nobody is fenced."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.actions.typed import ctl, events, owners, shown
from tests.support.lab.lab_under_test import (
    LabUnderTest,
    clusterctl,
    eventually,
    needs_lab,
    needs_systemd_lab,
)

pytestmark = [pytest.mark.timeout(900), *needs_lab, pytest.mark.long]

SERVERS = ("n1", "n2")
HOLDER = "/var/lib/clusterctl/pair/holder.json"
SITE = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: site}
spec: {servers: [n1, n2]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: site-address}
spec: {group: site, type: floating-ip, address: 10.77.2.110}
"""
FENCES = ("fence_requested", "fence_confirmed", "machine_reset")
with_systemd = pytest.mark.parametrize(
    "pair", [pytest.param(("--systemd",), id="systemd", marks=needs_systemd_lab)], indirect=True
)


@pytest.fixture(scope="module")
def pair(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[LabUnderTest]:
    options = ("--servers", "2", "--profile", "wan", *getattr(request, "param", ()))
    directory = tmp_path_factory.mktemp("upkeep") / "d"
    with LabUnderTest.running(directory, *options) as lab:
        (directory / "specs.yaml").write_text(SITE)
        ctl("apply", "-f", str(directory / "specs.yaml"))
        yield lab


@pytest.fixture
def lab(pair: LabUnderTest) -> Iterator[LabUnderTest]:
    until_protected()
    seen, began = events(*FENCES), time.monotonic()
    yield pair
    ctl("events", "--since", f"{time.monotonic() - began + 1:.0f}s")
    until_protected()
    assert events(*FENCES) == seen


def until_protected() -> None:
    eventually(lambda: "site" in ctl("get", "groups", code=None), "the store answers", 120)
    ctl("wait", "cluster/demo", "--for", "protected", "--timeout", "120s")
    ctl("wait", "group/site", "--for", "online", "--timeout", "60s")


def boot(lab: LabUnderTest, server: str) -> str | None:
    found: str | None = lab.server(server)["bootId"]
    return found


def holds(lab: LabUnderTest, server: str) -> bool:
    return lab.run(server, "test", "-e", HOLDER)[0] == 0


def until_off(lab: LabUnderTest, *servers: str) -> None:
    eventually(lambda: all(lab.server(s)["power"] == "off" for s in servers), "they are off", 120)


def power_on(*servers: str) -> None:
    with ThreadPoolExecutor() as hands:
        list(hands.map(lambda server: clusterctl("lab", "power", server, "on"), servers))


def takes() -> list[str]:
    """Return why the spare vote was taken, each time."""
    return [event["fields"]["why"] for event in events("spare_vote_taken")]


@with_systemd
def test_the_spare_waits_under_its_unit(lab: LabUnderTest) -> None:
    for server in SERVERS:
        assert lab.output(server, "systemctl", "is-active", "clusterctl-spare") == "active\n"
        assert lab.output(server, "systemctl", "--failed", "--no-legend") == ""
        processes = lab.server(server)["processes"]
        assert (len(processes["spare"]), len(processes["etcd"])) == (1, 1)
    assert "Started clusterctl-spare.service" in ctl("logs", "server/n1", "-n", "5000", code=None)


@with_systemd
def test_a_plain_poweroff_hands_over_the_vote_first(lab: LabUnderTest) -> None:
    home, before = owners()["site"], takes()
    (other,) = set(SERVERS) - {home}
    lab.run(home, "systemctl", "poweroff")
    until_off(lab, home)
    assert holds(lab, other)
    assert (takes()[len(before) :], owners()) == (["yielded"], {"site": other})
    assert "lose its quorum" in ctl("server", "reboot", other, "--yes-i-mean", other, code=5)

    was = boot(lab, other)
    lab.run(other, "systemctl", "reboot")
    eventually(lambda: boot(lab, other) not in (None, was), "the holder reboots", 120)
    eventually(lambda: "site" in ctl("get", "groups", code=None), "it has a store alone", 90)
    assert lab.server(home)["power"] == "off"
    power_on(home)


def test_an_update_reboots_one_server_after_the_other(lab: LabUnderTest) -> None:
    before, boots = takes(), {boot(lab, server) for server in SERVERS}
    said = ctl("update", "run", "--command", "true", "--reboot", "--settle", "1s")
    assert "is done (2 of 2 servers)" in said
    assert not boots & {boot(lab, server) for server in SERVERS}
    assert takes()[len(before) :] == ["yielded"] * 2


def test_members_restart_for_a_new_ca_without_an_outage(lab: LabUnderTest) -> None:
    before, placed = takes(), owners()
    rotate = ("clusterctl", "cluster", "rotate-ca")
    for confirmation in (("--yes-i-mean", "demo"), ()):
        assert lab.run("n1", *rotate, *confirmation)[0] == 5
        for server in SERVERS:
            assert "etcd was restarted" in lab.output(server, "clusterctl", "cluster", "refresh")
    lab.output("n1", *rotate)
    for name in ("ca.crt", "admin.crt", "admin.key"):
        text = lab.output("n1", "cat", f"/etc/clusterctl/pki/{name}")
        (lab.directory / "secrets/pki" / name).write_text(text)
    assert (takes()[len(before) :], owners()) == (["yielded"] * 4, placed)


def test_after_a_shutdown_of_the_cluster_the_server_without_the_vote_waits(
    lab: LabUnderTest,
) -> None:
    placed = owners()
    ctl("cluster", "shutdown", "--yes-i-mean", shown("status")["cluster"])
    until_off(lab, *SERVERS)
    lab.bmc("n2", "on")
    eventually(lambda: lab.server("n2")["processes"]["agent"], "the agent of n2 runs", 60)
    time.sleep(10)
    assert lab.run("n2", "clusterctl", "get", "groups")[0] == 3
    assert not holds(lab, "n2")
    assert lab.server("n1")["power"] == "off"
    power_on("n1")
    until_protected()
    assert owners() == placed
