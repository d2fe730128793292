"""Resources on every server, and Pacemaker's agent Stateful, on real agents in a lab."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab

STATEFUL = Path("/usr/lib/ocf/resource.d/pacemaker/Stateful")
pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(not STATEFUL.exists(), reason="needs pacemaker-resource-agents"),
]

SERVERS = ("n1", "n2", "n3")
WAIT_S = 90.0
STATE = "/run/stateful.state"


def resource(name: str, group: str, **spec: object) -> dict[str, object]:
    return {"kind": "Resource", "metadata": {"name": name}, "spec": {"group": group, **spec}}


def proxy(*command: str) -> list[dict[str, object]]:
    return [
        {"kind": "Group", "metadata": {"name": "web"}, "spec": {"restarts": {"max": 0}}},
        resource("proxy", "web", type="application", command=command, runs="everywhere"),
        resource("web-address", "web", type="floating-ip", address="10.77.2.100/24"),
    ]


DATABASE = [
    {"kind": "Group", "metadata": {"name": "db"}, "spec": {}},
    resource("db-address", "db", type="floating-ip", address="10.77.2.101/24"),
    resource(
        "state",
        "db",
        type="ocf",
        agent="pacemaker:Stateful",
        runs="primary-replica",
        parameters={"state": STATE},
        monitorInterval="1s",
    ),
]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    shown = [("events", "--since", "10m")]
    directory = tmp_path_factory.mktemp("roles") / "d"
    with LabUnderTest.running(directory, "--servers", "3", shown=shown) as made:
        yield made


def apply(lab: LabUnderTest, objects: list[dict[str, object]]) -> None:
    file = lab.directory / "shared/roles.yaml"
    texts = (json.dumps({"apiVersion": "clusterctl/v1", **one}) for one in objects)
    file.write_text("\n---\n".join(texts))
    clusterctl("apply", "-f", str(file), "--yes", "--no-wait")


def holders(lab: LabUnderTest, address: str, servers: tuple[str, ...] = SERVERS) -> list[str]:
    return [name for name in servers if address in lab.run(name, "ip", "-o", "address")[1]]


def pids(lab: LabUnderTest, seconds: str) -> list[str]:
    return [lab.run(n, "pgrep", "-fx", f"/bin/sleep {seconds}")[1].strip() for n in SERVERS]


def roles(lab: LabUnderTest, servers: tuple[str, ...] = SERVERS) -> str:
    """Return one letter for each server: Promoted, Unpromoted, or - for stopped."""
    return "".join(lab.run(name, "cat", STATE)[1][:1] or "-" for name in servers)


def until(what: str, condition) -> None:
    eventually(condition, what, WAIT_S)


def test_an_address_follows_the_healthy_instances(lab: LabUnderTest) -> None:
    apply(lab, proxy("/bin/sleep", "7001"))
    until("all run", lambda: all(pids(lab, "7001")) and holders(lab, "10.77.2.100") == ["n1"])
    before = pids(lab, "7001")
    clusterctl("move", "web", "--to", "n2")
    assert (holders(lab, "10.77.2.100"), pids(lab, "7001")) == (["n2"], before)

    lab.output("n2", "kill", "-9", before[1])
    until("the address leaves", lambda: holders(lab, "10.77.2.100") == ["n1"])
    until("the instance is retried", lambda: all(pids(lab, "7001")))

    # A broken spec ends one instance, although it starts well, and the others keep the old one.
    before = pids(lab, "7001")
    apply(lab, proxy("/bin/sh", "-c", "sleep 1; exit 1"))
    until("one has failed", lambda: "with code 1" in clusterctl("status", check=False).stdout)
    assert (pids(lab, "7001"), holders(lab, "10.77.2.100")) == ([before[0], "", before[2]], ["n1"])
    apply(lab, proxy("/bin/sleep", "7002"))
    until("all have restarted", lambda: all(pids(lab, "7002")))

    clusterctl("stop", "web")
    assert (pids(lab, "7002"), holders(lab, "10.77.2.100")) == (["", "", ""], [])
    clusterctl("start", "web")
    assert all(pids(lab, "7002"))


def test_one_primary_through_a_move_a_drain_and_a_crash(lab: LabUnderTest) -> None:
    apply(lab, DATABASE)
    until("n1 is primary", lambda: (roles(lab), holders(lab, "10.77.2.101")) == ("PUU", ["n1"]))
    clusterctl("move", "db", "--to", "n2")
    assert (roles(lab), holders(lab, "10.77.2.101")) == ("UPU", ["n2"])

    lab.output("n3", "sh", "-c", f"echo Promoted >{STATE}")
    until("a primary by hand is demoted", lambda: roles(lab) == "UPU")
    lab.output("n2", "rm", STATE)
    until("the primary is recovered in place", lambda: roles(lab) == "UPU")
    lab.lab("kill", "n2/agent")
    clusterctl("drain", "n2")
    assert (roles(lab), holders(lab, "10.77.2.101")) == ("P-U", ["n1"])
    clusterctl("undrain", "n2")
    until("n2 is a replica", lambda: roles(lab) == "PUU")

    lab.lab("crash", "n1")
    until("a failover", lambda: len(holders(lab, "10.77.2.101", SERVERS[1:])) == 1)
    assert sorted(roles(lab, SERVERS[1:])) == ["P", "U"]
    until("n1 is a replica", lambda: sorted(roles(lab)) == ["P", "U", "U"])
