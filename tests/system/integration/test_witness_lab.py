"""A pair gains a witness on a routed machine, loses a server and then a site, and shrinks again.

The lab's client is the witness's machine. Its address is known only inside the lab, so every
command that talks to the store runs on a server.
"""

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from clusterctl.lab import inside, plan
from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, eventually, needs_lab

pytestmark = [*needs_lab, pytest.mark.long]

FAR = "192.0.2.7"
WAIT_S = 90.0
UP = """
import sys
from clusterctl import app
from clusterctl.lab import handover

handover._protect_pair = lambda *_: None
sys.exit(app.run(["lab", "up", "--dir", sys.argv[1], "--detach", "--servers", "2"]))
"""
SUPERVISE = """
    export PYTHONPATH={source}
    etc=/etc/clusterctl-witness/{cluster}; log=/var/log/clusterctl/{cluster}
    until [ -e $etc/agent.yaml ]; do sleep 0.1; done
    python3 -m clusterctl.bootstrap.launcher etcd --config-file $etc/etcd.yaml >$log-etcd.log 2>&1 &
    python3 -m clusterctl.bootstrap.enrolment --witness-of {cluster} >$log-keys.log 2>&1 &
    echo $$ >/run/{cluster}.pid
    exec python3 -m reconciler.agent --config $etc/agent.yaml >$log-agent.log 2>&1
"""
SECOND_CLUSTER = """
    for place in /etc/clusterctl /etc/clusterctl-witness /var/lib/clusterctl /run; do
        mount -t tmpfs none $place
    done
    # etcd checks a peer's source address, which by default is the local destination.
    ip route replace local 10.77.2.200 dev eth1 table local src 192.0.2.7
    ip route replace local 192.0.2.7 dev eth1 table local src 10.77.2.200
    (
        until [ -e /etc/clusterctl/cluster.json ]; do sleep 0.1; done
        exec python3 -m clusterctl.bootstrap.launcher etcd --config-file /etc/clusterctl/etcd.yaml
    ) &
    clusterctl cluster init second --server s1 --address 10.77.2.200 --private 10.77.2.0/24
    python3 -m clusterctl.bootstrap.enrolment &
    python3 -m reconciler.agent &
    clusterctl apply -f /srv/second.yaml
    clusterctl cluster token --no-admin >/srv/token.new && mv /srv/token.new /srv/token-second
    until [ -e /srv/joined ]; do sleep 0.1; done
    until clusterctl wait server/w --for online --timeout 60s; do sleep 1; done
    touch /srv/second-is-online
"""
SECOND_SPECS = """\
apiVersion: clusterctl/v1
kind: Cluster
metadata: {name: second}
spec:
  networks: [{name: private, cidr: 10.77.2.0/24, heartbeat: true}]
---
apiVersion: clusterctl/v1
kind: Server
metadata: {name: s1}
spec:
  addresses: {private: 10.77.2.200}
"""


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabUnderTest]:
    """An armed pair. Its drills are left out, because nothing here fences without the store."""
    made = LabUnderTest(tmp_path / "lab")
    try:
        argv = [sys.executable, "-c", UP, str(made.directory)]
        subprocess.run(argv, cwd=SOURCE, check=True, timeout=300)
        is_armed(made)
        yield made
        print(*made.run("n1", "clusterctl", "status"))
    finally:
        for log in sorted(made.directory.glob("servers/*/log/*.log")):
            print(f"--- {log}\n{log.read_text()[-4000:]}")
        made.down()


def is_armed(lab: LabUnderTest) -> None:
    wait = ("wait", f"cluster/{lab.plan.name}", "--for", "armed", "--timeout", "90s")
    lab.output("n1", "clusterctl", *wait)


def in_background(lab: LabUnderTest, name: str, script: str, *wrapper: str) -> None:
    (lab.directory / "shared" / f"{name}.sh").write_text(script)
    line = (
        f"setsid {' '.join(wrapper)} sh /srv/{name}.sh </dev/null >/var/log/clusterctl/{name}.log"
    )
    lab.output("client", "sh", "-c", f"{line} 2>&1 &")


def join(lab: LabUnderTest, cluster: str) -> dict[str, Any]:
    line = f"clusterctl cluster join - --witness --server w --address {FAR} -o json"
    answer: dict[str, Any] = json.loads(
        lab.output("client", "sh", "-c", f"{line} </srv/token-{cluster}")
    )
    return answer


def route_to_witness(lab: LabUnderTest, server: str) -> bool:
    try:
        return lab.run(server, "ip", "route", "replace", FAR, "via", "10.77.2.200")[0] == 0
    except plan.LabError:  # it is still booting
        return False


def status(lab: LabUnderTest, server: str) -> dict[str, Any]:
    shown: dict[str, Any] = json.loads(
        lab.run(server, "clusterctl", "status", "-o", "json")[1] or "{}"
    )
    return shown


def online(lab: LabUnderTest, server: str) -> list[str]:
    found = status(lab, server).get("servers", ())
    return [each["name"] for each in found if each["state"] == "online"]


def web(lab: LabUnderTest, server: str) -> dict[str, Any]:
    return next(iter(status(lab, server).get("groups", ())), {})


def wait_for_web(lab: LabUnderTest, server: str) -> None:
    def runs() -> bool:
        group = web(lab, server)
        return (group.get("owner"), group.get("phase")) == (server, "online")

    eventually(runs, f"web runs on {server}", WAIT_S)
    print(f"{time.strftime('%T')} web runs on {server}")


def comes_back(lab: LabUnderTest, server: str, other: str) -> None:
    eventually(
        lambda: route_to_witness(lab, server) and online(lab, other) == ["n1", "n2", "w"],
        f"{server} is online",
        WAIT_S,
    )


def add_witness(lab: LabUnderTest) -> None:
    cluster, shared = lab.plan.name, lab.directory / "shared"
    lab.output("client", "ip", "address", "add", f"{FAR}/32", "dev", "eth1")
    for node in lab.plan.servers:
        via = node.addresses["public"]
        lab.output(
            "client", "ip", "route", "add", node.addresses["private"], "via", via, "src", FAR
        )
        lab.output("client", "ip", "route", "add", via, "dev", "eth1", "src", FAR)
        assert route_to_witness(lab, node.name)
    lab.output("n1", "clusterctl", "apply", "-f", str(SOURCE / "examples/05-two-servers"))
    wait_for_web(lab, "n1")
    epoch = web(lab, "n1")["epoch"]

    (shared / f"token-{cluster}").write_text(lab.output("n1", "clusterctl", "cluster", "token"))
    in_background(lab, cluster, SUPERVISE.format(source=SOURCE, cluster=cluster))
    assert (join(lab, cluster)["port"], join(lab, cluster)["changed"]) == (7410, False)
    comes_back(lab, "n1", "n2")
    keys = lab.output("client", "ls", f"/etc/clusterctl-witness/{cluster}/pki").split()
    assert keys == ["agent.crt", "agent.key", "ca.crt", "server.crt", "server.key"]
    assert (web(lab, "n1")["owner"], web(lab, "n1")["epoch"]) == ("n1", epoch)
    print(lab.run("n1", "clusterctl", "status")[1], lab.run("n1", "clusterctl", "doctor")[1])
    assert f"{FAR}:7410" in lab.output("client", "clusterctl", "cluster", "refresh")


def test_it_decides_the_loss_of_a_server_and_of_a_site(lab: LabUnderTest) -> None:
    add_witness(lab)
    lab.lab("crash", "n1")
    wait_for_web(lab, "n2")
    comes_back(lab, "n1", "n2")
    eventually(
        lambda: status(lab, "n2")["store"]["leader"] in ("n1", "n2"), "a server leads", WAIT_S
    )

    # The site of n2 is lost, with its BMC.
    for name in ("n1", "n2"):
        watchdog = "watchdog={device: /run/watchdog, timeout: 5s}"
        lab.output("n2", "clusterctl", "set", f"server/{name}", watchdog)
    lab.output(
        "n2", "clusterctl", "set", "group/web", "proofs=[released, fenced, confirmed, expired]"
    )
    promised = ("clusterctl", "events", "--name", "self_fencing_promised", "--server", "n2")
    eventually(
        lambda: "self_fencing_promised" in lab.output("n2", *promised), "n2 promises", WAIT_S
    )
    inside.ask_daemon(lab.plan, {"do": "bmc", "server": "n2", "mode": "dead"})
    inside.press(lab.plan, [lab.plan.server("n2")], "off")
    wait_for_web(lab, "n1")
    assert web(lab, "n1")["proof"] == "expired"
    inside.ask_daemon(lab.plan, {"do": "bmc", "server": "n2", "mode": "ok"})
    inside.press(lab.plan, [lab.plan.server("n2")], "on")
    comes_back(lab, "n2", "n1")


def test_it_serves_a_second_cluster_and_leaves_the_first(lab: LabUnderTest) -> None:
    cluster, shared = lab.plan.name, lab.directory / "shared"
    add_witness(lab)
    epoch = web(lab, "n1")["epoch"]

    (shared / "second.yaml").write_text(SECOND_SPECS)
    in_background(lab, "server", SECOND_CLUSTER, "unshare", "--mount")
    eventually((shared / "token-second").exists, "the second cluster exists", WAIT_S)
    in_background(lab, "second", SUPERVISE.format(source=SOURCE, cluster="second"))
    assert join(lab, "second")["port"] == 7412
    (shared / "joined").touch()
    eventually((shared / "second-is-online").exists, "w is online there too", WAIT_S)
    assert online(lab, "n1") == ["n1", "n2", "w"]

    leave = ("clusterctl", "cluster", "leave", "w", "--yes-i-mean", "w")
    code, _, error = lab.run("n1", *leave)
    assert (code, f"clusterctl-witness-agent@{cluster}" in error) == (5, True)
    lab.output("client", "sh", "-c", f"kill $(cat /run/{cluster}.pid)")
    eventually(lambda: "w" not in online(lab, "n1"), "its session has ended", WAIT_S)
    assert f"/etc/clusterctl-witness/{cluster}" in lab.output("n1", *leave)
    is_armed(lab)
    assert (web(lab, "n1")["owner"], web(lab, "n1")["epoch"]) == ("n1", epoch)
