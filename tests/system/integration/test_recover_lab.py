"""Two of three servers are lost, one of them with the active side of a mirror: `store recover`.

What is mounted is asked from the servers' kernels, never from the store.
"""

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from reconciler.decide.keys import Keys
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.lab.restore_lab_setup import address, stop_etcd, with_etcd_when
from tests.support.mirror.mirror_lab_setup import SPECS, WAIT_S
from tests.support.mirror.operator_lab_setup import is_in, mirror, online, row, rows
from tests.support.mirror.pair import usable

pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

LOST = ("n2", "n3")
RECOVER = (
    *("clusterctl", "store", "recover", "--lost", "n2,n3"),
    *("--accept-data-loss", "--yes-i-mean", "n2,n3"),
)
ADDRESS = """---
apiVersion: clusterctl/v1
kind: Group
metadata: {name: web}
spec: {servers: [n3, n2, n1]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: web-address}
spec: {group: web, type: floating-ip, address: 10.77.2.100/24}
"""


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabUnderTest]:
    shown = (("mirror", "status", "data"), ("status",), ("events",))
    with LabUnderTest.running(tmp_path / "lab", "--servers", "3", shown=shown) as found:
        yield found


def serving(lab: LabUnderTest, *names: str) -> tuple[list[str], list[str]]:
    """Return who has the file system, and who has the address."""
    return (
        [name for name in names if lab.run(name, "mountpoint", "-q", "/srv/data")[0] == 0],
        [name for name in names if "10.77.2.100/" in lab.output(name, "ip", "-o", "address")],
    )


def test_a_survivor_rebuilds_the_store(lab: LabUnderTest, tmp_path: Path) -> None:
    specs = tmp_path / "specs.yaml"
    specs.write_text(SPECS.replace("[n1, n2]", "[n2, n1]") + ADDRESS)
    clusterctl("apply", "-f", str(specs))
    remove_the_barrier(tmp_path / "cluster.json")
    first = online("n1", "n2")
    is_in("in-sync")
    if first != "n2":
        clusterctl("move", "db", "--to", "n2")
    row(lab, "n2", "acknowledged")
    clusterctl("token", "create", "ci")
    lose_two_servers(lab)
    go_on_alone(lab, recover(lab))
    return_without_heartbeats(lab)
    hear_the_survivor(lab)
    join_again(lab)


def remove_the_barrier(file: Path) -> None:
    (cluster,) = json.loads(clusterctl("get", "cluster", "-o", "json").stdout)
    cluster.pop("status", None)
    cluster["spec"]["startupBarrier"] = "0s"
    file.write_text(json.dumps(cluster))
    clusterctl("apply", "-f", str(file))


def lose_two_servers(lab: LabUnderTest) -> None:
    code, _, error = lab.run("n1", *RECOVER)
    assert (code, "has a quorum" in error) == (5, True), error

    for name in LOST:
        stop_etcd(lab, name)
    code, _, error = lab.run("n1", *RECOVER)
    assert (code, "n2, n3 still answers" in error) == (5, True), error
    for name in LOST:
        lab.lab("power", name, "off")


def recover(lab: LabUnderTest) -> str:
    """Return the command that is to follow."""
    stop_etcd(lab, "n1")
    # Nobody starts the new member, so this attempt ends after the old data were moved aside.
    eventually(
        lambda: "still answers" not in lab.run("n1", *RECOVER, "--wait", "15s")[2], "silence", 90
    )
    done = with_etcd_when(
        lab, "n1", [*RECOVER, "-o", "json"], "test -e /var/lib/clusterctl/restore.json"
    )
    told = json.loads(done)
    assert (told["accounts"], told["survivors"]) == (["token/ci"], [])
    assert "keys of n2, n3 still work" in told["stillValid"]
    assert lab.run("n1", "clusterctl", "doctor")[1].count("departed-keys") == 2
    assert serving(lab, "n1") == ([], [])
    return str(told["next"])


def go_on_alone(lab: LabUnderTest, restored: str) -> None:
    confirm = (*restored.split(), "--timeout", "10s")
    eventually(lambda: "fence confirm" in lab.run("n1", *confirm)[2], "a generation begins", WAIT_S)
    for name in LOST:
        assert serving(lab, "n1") == ([], [])
        lab.output("n1", "clusterctl", "fence", "confirm", name, "--yes-i-mean", name)
    eventually(lambda: serving(lab, "n1") == ([], ["n1"]), "n1 has the address", WAIT_S)
    # Whether n2 went on alone before it died is not known, so n1 may be stale.
    assert "up-to-date servers are unknown" in lab.run("n1", "clusterctl", "why", "db")[1]
    lab.output(
        "n1",
        *("clusterctl", "mirror", "promote", "data", "--server", "n1"),
        *("--accept-data-loss", "--why", "n2 is lost"),
    )
    eventually(lambda: serving(lab, "n1") == (["n1"], ["n1"]), "n1 serves", WAIT_S)
    assert rows(lab, "n1") == {"acknowledged"}
    row(lab, "n1", "afterwards")


def return_without_heartbeats(lab: LabUnderTest) -> None:
    """The lost ones are a majority of the old store, in which they own both groups."""
    lab.lab("cut", "n1", "--network", "all", "--only", "heartbeat")  # as after a key rotation
    for name in LOST:
        lab.lab("power", name, "on")
        lab.output(name, "rm", "/etc/clusterctl/disabled/etcd")
    for name in LOST:
        eventually(partial(lab.reaches, name, "127.0.0.1"), f"etcd of {name} runs", WAIT_S)
    blocked = "n1 runs a different etcd cluster"
    eventually(lambda: any(blocked in log(lab, name) for name in LOST), "they find it", WAIT_S)
    assert serving(lab, "n1", "n2", "n3") == (["n1"], ["n1"])


def log(lab: LabUnderTest, name: str) -> str:
    return (lab.directory / "servers" / name / "state/events.jsonl").read_text()


def hear_the_survivor(lab: LabUnderTest) -> None:
    lab.lab("heal")
    for name in LOST:
        eventually(partial(knows_the_new_store, lab, name), f"{name} doubts", WAIT_S)
    assert [rights(lab, name) for name in ("n1", *LOST)] == [["get", "del"], ["get"], ["get"]]
    assert serving(lab, "n1", "n2", "n3") == (["n1"], ["n1"])


def rights(lab: LabUnderTest, name: str) -> list[str]:
    """Return what the agent's certificate of a server may do with the survivor's records."""
    pki, survivor = "/etc/clusterctl/pki", lab.plan.node("n1").addresses["private"]
    etcdctl = ["etcdctl", f"--endpoints=https://{survivor}:2379", "--command-timeout=30s"]
    etcdctl += [f"--cacert={pki}/ca.crt", f"--cert={pki}/agent.crt", f"--key={pki}/agent.key"]
    key = f"{Keys('demo').run}absent"
    return [verb for verb in ("get", "del") if lab.run(name, *etcdctl, verb, key)[0] == 0]


def knows_the_new_store(lab: LabUnderTest, name: str) -> bool:
    return "n1 uses a store that has replaced this one" in log(lab, name)


def join_again(lab: LabUnderTest) -> None:
    for name in LOST:
        stop_etcd(lab, name)
    for name in LOST:
        token = lab.output("n1", "clusterctl", "cluster", "token")
        join = ["clusterctl", "cluster", "join", "-", "--discard-store", "--server", name]
        ready = "test ! -e /var/lib/clusterctl/etcd/member && test -e /etc/clusterctl/etcd.yaml"
        with_etcd_when(lab, name, [*join, *address(lab, name)], ready, token)
    eventually(lambda: mirror()["state"] in ("in-sync", "split-brain"), "the sides meet", WAIT_S)
    if mirror()["state"] == "split-brain":
        clusterctl("mirror", "discard", "data", "--server", "n2", "--why", "n1 went on")
    is_in("in-sync")
    # Mirror engines connect without their agents' sessions.
    clusterctl("wait", "server/n2", "--for", "online", "--timeout", f"{WAIT_S:.0f}s")
    clusterctl("move", "db", "--to", "n2")
    assert rows(lab, "n2") == {"acknowledged", "afterwards"}
    assert serving(lab, "n1", "n2", "n3")[0] == ["n2"]
