"""What the cluster asks an administrator, what it refuses, and how it says what is wrong."""

from pathlib import Path

import pytest

from tests.support.faults import marks
from tests.system.everyday.documents import agent, group, program
from tests.system.everyday.everyday_cluster import EverydayCluster

pytestmark = marks.long
ADDRESS_AGENT = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"


def test_a_move_to_a_server_that_is_not_ready_stops_nothing(cluster: EverydayCluster) -> None:
    cluster.on("n1", "cp", "/bin/sleep", "/var/app")
    cluster.apply(group("app", "n1", "n2"), program("app", "app", "/var/app", "infinity"))
    cluster.wait_group(name="app", on="n1")
    cluster.eventually(lambda: cluster.group("app")["notReady"], "n2 reports its lack")
    epoch = cluster.group("app")["epoch"]
    answer = cluster.ctl("move", "app", check=False)
    assert (answer.status, cluster.group("app")["epoch"]) == (5, epoch)
    assert "clusterctl move app --to n2 --force" in answer.err


def test_a_program_that_goes_into_the_background_gets_a_hint(cluster: EverydayCluster) -> None:
    daemon = program("site", "site", "setsid", "-f", "sleep", "60", startGrace="5s")
    cluster.apply(group("site", "n1"), daemon)
    cluster.wait_reason("keep it in the foreground", name="site")


@pytest.mark.skipif(not Path(ADDRESS_AGENT).exists(), reason="needs resource-agents")
def test_an_address_agent_takes_no_used_address_and_outlives_its_package(
    cluster: EverydayCluster,
) -> None:
    taken = ("10.77.2.131/24", "dev", "eth1")
    cluster.on("client", "ip", "address", "add", *taken)
    cluster.apply(group("ip", "n1"), agent("ip", "ip", "heartbeat:IPaddr2", ip="10.77.2.131"))
    assert "is in use" in cluster.wait_failures("ip", 1)[0]["reason"]
    cluster.on("client", "ip", "address", "del", *taken)
    cluster.wait_active("ip")
    cluster.on("n1", "mount", "-t", "tmpfs", "empty", "/usr/lib/ocf")
    cluster.ctl("stop", "group/ip")
    assert "10.77.2.131" not in cluster.on("n1", "ip", "address")
    assert not cluster.events("group_stop_failed", since=cluster.began)


def test_a_failover_waits_for_an_answer_or_its_deadline(cluster: EverydayCluster) -> None:
    deadlines = {"yes": "1h", "no": "1h", "unanswered": "3s"}
    for name, time in deadlines.items():
        asks = group(name, "n3", "n2", failover={"mode": "ask", "askFor": time})
        cluster.apply(asks, program(name, name))
        cluster.wait_group(name=name, on="n3")
    cluster.break_("bmc", "n3", "dead")
    cluster.break_("crash", "n3")
    cluster.wait_session_end("n3")
    assert cluster.ctl("status").out.count("fence confirm n3") == 1
    cluster.ctl("fence", "confirm", "n3", "--yes-i-mean", "n3")
    cluster.wait_group(name="unanswered", on="n2")
    assert "fail over to n2? yes: clusterctl start group/yes" in cluster.ctl("status").out
    cluster.ctl("start", "group/yes")
    cluster.ctl("stop", "group/no")
    assert (cluster.owner("yes"), cluster.group("no")["phase"]) == ("n2", "offline")
    assert len(cluster.events("failover_asked", since=cluster.began)) == 3


def test_a_lost_quorum_names_the_members_that_are_missing(cluster: EverydayCluster) -> None:
    def is_critical() -> bool:
        answer = cluster.ctl("status", "--check", check=False)
        return answer.status == 2 and "unreachable:" in answer.out

    for member in ("n2/etcd", "n3/etcd"):
        cluster.break_("pause", member)
    try:
        cluster.eventually(is_critical, "the check is critical")
    finally:
        for member in ("n2/etcd", "n3/etcd"):
            cluster.break_("resume", member)
