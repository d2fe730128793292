"""A cluster grows into a pair, beyond it and back while a group runs; and a pair is recovered."""

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from clusterctl.lab import handover, inside
from reconciler.decide.keys import Keys
from tests.support.lab.lab_under_test import LabUnderTest, eventually, needs_lab
from tests.support.lab.restore_lab_setup import address, with_etcd_when

pytestmark = [*needs_lab, pytest.mark.long]

WAIT_S = 90.0
WEB = """apiVersion: clusterctl/v1
kind: Group
metadata: {name: web}
spec: {servers: [n1]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: web-server}
spec: {group: web, type: application, command: [sleep, "86400"]}
"""
ETCDCTL = (
    *("etcdctl", "--endpoints=https://127.0.0.1:2379", "--cacert=/etc/clusterctl/pki/ca.crt"),
    *("--cert=/etc/clusterctl/pki/admin.crt", "--key=/etc/clusterctl/pki/admin.key"),
)


@contextmanager
def first_server(directory: Path, servers: int) -> Iterator[LabUnderTest]:
    """A lab in which n1 runs the group web, and the other servers have not joined."""
    with LabUnderTest.running(directory, "--servers", str(servers), "--bare") as lab:
        networks = ("--private", lab.plan.cidr("private"), "--public", lab.plan.cidr("public"))
        try:
            n1(lab, "cluster", "init", "demo", "--server", "n1", *address(lab, "n1"), *networks)
            server = handover.server_spec(lab.plan.node("n1"))
            apply(lab, handover.cluster_spec(lab.plan), server, WEB)
            n1(lab, "wait", "group/web", "--for", "online", "--timeout", "90s")
            yield lab
        finally:
            for path in sorted(directory.glob("servers/*/state/events.jsonl")):
                print(path, *path.read_text().splitlines()[-25:], sep="\n")


def n1(lab: LabUnderTest, *words: str) -> str:
    return lab.output("n1", "clusterctl", *words)


def apply(lab: LabUnderTest, *texts: str) -> None:
    (lab.directory / "shared/specs.yaml").write_text("---\n".join(texts))
    n1(lab, "apply", "-f", "/srv/specs.yaml", "--yes")


def join(lab: LabUnderTest, name: str, *token_options: str) -> None:
    token = n1(lab, "cluster", "token", "--server", name, *token_options)
    argv = ["clusterctl", "cluster", "join", "-", "--server", name, *address(lab, name)]
    with inside.start_on(lab.plan, lab.plan.node(name), argv) as process:
        _, error = process.communicate(token, timeout=2 * WAIT_S)
    assert process.returncode == 0, error
    apply(lab, handover.server_spec(lab.plan.node(name)))
    n1(lab, "wait", f"server/{name}", "--for", "online", "--timeout", "60s")


def switch(lab: LabUnderTest, name: str, program: str) -> Path:
    """Return the file that keeps a program of the server from being started."""
    folder = lab.plan.node_directory(name) / "clusterctl/disabled"
    folder.mkdir(exist_ok=True)
    return folder / program


def leave(lab: LabUnderTest, name: str) -> None:
    words = ("clusterctl", "cluster", "leave", name, "--yes-i-mean", name)
    results = []

    def has_ended() -> bool:
        results.append(lab.run("n1", *words))
        return "has a session" not in results[-1][2]

    eventually(has_ended, f"the session of {name} ends", WAIT_S)
    assert results[-1][0] == 0, results[-1]


def stop_agent(lab: LabUnderTest, name: str) -> None:
    switch(lab, name, "agent").touch()
    lab.lab("kill", f"{name}/agent")


def lose(lab: LabUnderTest, name: str, survivor: str) -> None:
    """No device is drilled, so the survivor takes the vote on an operator's word."""
    lab.lab("power", name, "off")
    confirm = ("clusterctl", "fence", "confirm", name, "--yes-i-mean", name)
    eventually(lambda: lab.run(survivor, *confirm)[0] == 0, f"{name} is confirmed off", WAIT_S)
    read = (*ETCDCTL, "get", Keys("demo").vote(survivor))
    eventually(lambda: '"awake":true' in lab.run(survivor, *read)[1], "the spare votes", WAIT_S)


def members(lab: LabUnderTest) -> list[str]:
    listed = json.loads(lab.output("n1", *ETCDCTL, "member", "list", "-w", "json"))["members"]
    return sorted(each.get("name", "") for each in listed)


def is_a_pair(lab: LabUnderTest) -> None:
    n1(lab, "wait", "cluster/demo", "--for", "armed", "--timeout", "90s")
    assert members(lab) == ["_spare", "n1", "n2"]


def web(lab: LabUnderTest) -> tuple[int, str]:
    """Return the group's epoch, and the pid of its program."""
    owner = lab.output("n1", *ETCDCTL, "get", "--print-value-only", Keys("demo").group("web"))
    return json.loads(owner)["epoch"], lab.output("n1", "pgrep", "-fx", "(.*/)?sleep 86400")


def holds(lab: LabUnderTest, name: str) -> bool:
    return (lab.plan.node_directory(name) / "state/pair/holder.json").exists()


def test_servers_come_and_go_and_the_group_never_stops(tmp_path: Path) -> None:
    with first_server(tmp_path / "lab", 3) as lab:
        before = web(lab)
        join(lab, "n2")
        is_a_pair(lab)

        n1(lab, "cluster", "pair", "--off")
        assert members(lab) == ["n1", "n2"]
        plan = ("test", "-e", "/var/lib/clusterctl/spare/plan.json")
        eventually(lambda: lab.run("n1", *plan)[0] == 1, "n1 forgets that it was in a pair", 60)
        assert "has passed a drill" in n1(lab, "cluster", "pair")

        join(lab, "n3")
        assert (members(lab), web(lab)) == (["n1", "n2", "n3"], before)
        stop_agent(lab, "n3")
        leave(lab, "n3")
        lab.lab("power", "n3", "off")
        is_a_pair(lab)

        lose(lab, "n2", survivor="n1")
        code, _, error = lab.run("n1", "clusterctl", "cluster", "pair", "--off")
        assert (code, "n1 has the spare vote" in error) == (5, True), error
        wipe(lab.plan.node_directory("n2"))
        lab.lab("power", "n2", "on")
        join(lab, "n2", "--replace")
        is_a_pair(lab)
        assert web(lab) == before

        stop_agent(lab, "n2")
        leave(lab, "n2")
        assert (members(lab), web(lab)) == (["n1"], before)


def wipe(server: Path) -> None:
    for path in (*server.glob("clusterctl/*"), *server.glob("state/*")):
        if path.is_file():
            path.unlink()
        elif path.is_dir() and path.name != "secrets":
            shutil.rmtree(path)


def test_a_stale_server_recovers_and_the_former_holder_joins_it(tmp_path: Path) -> None:
    with first_server(tmp_path / "lab", 2) as lab:
        join(lab, "n2")
        is_a_pair(lab)
        epoch, _ = web(lab)
        lose(lab, "n1", survivor="n2")
        lab.lab("power", "n2", "off")
        switch(lab, "n1", "etcd").touch()
        lab.lab("power", "n1", "on")

        recover = ["clusterctl", "store", "recover", "--lost", "n2", "--yes-i-mean", "n2"]
        recover += ["--accept-data-loss", "-o", "json"]
        done = with_etcd_when(lab, "n1", recover, "test -e /var/lib/clusterctl/restore.json")
        restored = (*json.loads(done)["next"].split(), "--timeout", "10s")
        eventually(lambda: "fence confirm" in lab.run("n1", *restored)[2], "a generation", WAIT_S)
        n1(lab, "fence", "confirm", "n2", "--yes-i-mean", "n2")
        n1(lab, "wait", "group/web", "--for", "online", "--timeout", "90s")
        before = web(lab)
        assert (members(lab), before[0] > epoch) == (["n1"], True)

        switch(lab, "n2", "agent").touch()
        lab.lab("power", "n2", "on")
        eventually(lambda: lab.reaches("n2", "127.0.0.1", 2381), "the old spare runs", WAIT_S)
        switch(lab, "n2", "etcd").touch()
        lab.lab("kill", "n2/etcd")
        argv = ["clusterctl", "cluster", "join", "-", "--discard-store", "--server", "n2"]
        ready = "test ! -e /var/lib/clusterctl/etcd/member && test -e /etc/clusterctl/etcd.yaml"
        with_etcd_when(lab, "n2", argv + address(lab, "n2"), ready, n1(lab, "cluster", "token"))
        assert not holds(lab, "n2")
        assert not lab.reaches("n2", "127.0.0.1", 2381)
        switch(lab, "n2", "agent").unlink()
        is_a_pair(lab)

        lose(lab, "n2", survivor="n1")
        leave(lab, "n2")
        assert (members(lab), web(lab), holds(lab, "n1")) == (["n1"], before, False)
