"""Resources on every server, and Pacemaker's agent Stateful, on real agents in a lab."""

import json
import shutil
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


@pytest.mark.skipif(not shutil.which("ping"), reason="needs iputils-ping")
def test_a_group_follows_an_attribute_and_stops_with_its_partner(lab: LabUnderTest) -> None:
    """`pacemaker:ping` sets the attribute. The partner's only resource is a script everywhere."""
    needs = {
        "placement": [{"attribute": "pingd", "atLeast": 1}],
        "after": [{"group": "base", "whenStopped": "stop"}],
    }
    ping = {"host_list": "10.77.2.99", "attempts": 1, "timeout": 2, "dampen": 0}
    scripts = {
        "start": {"text": "#!/bin/sh\ntouch /run/base\n"},
        "stop": {"text": "#!/bin/sh\nrm -f /run/base\n"},
    }
    lab.output("client", "sh", "-c", "ip address add 10.77.2.99/32 dev lo")
    agent = {"agent": "pacemaker:ping", "parameters": ping, "monitorInterval": "1s"}
    apply(
        lab,
        [
            {"kind": "Group", "metadata": {"name": "links"}, "spec": {}},
            resource("ping", "links", type="ocf", runs="everywhere", **agent),
            {"kind": "Group", "metadata": {"name": "base"}, "spec": {}},
            resource("marker", "base", type="script", runs="everywhere", **scripts),
            {"kind": "Group", "metadata": {"name": "app"}, "spec": needs},
            resource("app-address", "app", type="floating-ip", address="10.77.2.102/24"),
        ],
    )
    until("the group starts", lambda: len(holders(lab, "10.77.2.102")) == 1)
    assert all(lab.run(name, "test", "-e", "/run/base")[0] == 0 for name in SERVERS)
    (first,) = holders(lab, "10.77.2.102")
    lab.output(first, "ip", "route", "add", "blackhole", "10.77.2.99")
    until("the group leaves", lambda: holders(lab, "10.77.2.102") not in ([], [first]))
    assert "attribute pingd is 0" in clusterctl("why", "group/app").stdout

    clusterctl("stop", "base")
    until("it stops with its partner", lambda: not holders(lab, "10.77.2.102"))
    clusterctl("start", "base")
    until("it starts again", lambda: len(holders(lab, "10.77.2.102")) == 1)
    for group in ("app", "base", "links"):
        clusterctl("stop", group)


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
    until("n1 is powered on", lambda: lab.lab("power", "n1", "status")["running"])
    until("n1 is a replica", lambda: sorted(roles(lab)) == ["P", "U", "U"])
