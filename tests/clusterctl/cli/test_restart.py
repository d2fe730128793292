"""`restart` is a stop and a start in place, and always says what it left behind."""

import pytest

from reconciler.decide.records import Cordon, GroupStatus, Ownership, Phase
from reconciler.decide.records.readiness import Lack, LackCode, ServerReadiness
from tests.support.cli.fixtures import KEYS, FakeCluster


def requested(cluster: FakeCluster) -> set[tuple[str, str, str | None]]:
    return {(str(one.kind), one.target, one.to) for one in cluster.operations()}


@pytest.mark.parametrize(("target", "to"), [("group/web", "n1"), ("resource/web-ip", None)])
def test_it_stops_and_starts_in_place(cluster: FakeCluster, target: str, to: str | None) -> None:
    cluster.online().answers |= {"stop": (True, "stopped"), "start": (True, "online on n1")}
    result = cluster.run("restart", target.partition("/")[2], "--reason", "new key")
    assert result.code == 0, result.err
    assert "online on n1" in result.out
    assert requested(cluster) == {("stop", target, None), ("start", target, to)}
    assert {one.why for one in cluster.operations()} == {"new key"}


def test_nothing_is_stopped_that_could_not_start_again(cluster: FakeCluster) -> None:
    cluster.online().put(KEYS.cordon("n1"), Cordon(server="n1"))
    result = cluster.run("restart", "web")
    assert (result.code, cluster.operations()) == (5, [])
    assert "n1 could not start group/web again (drained)" in result.err


@pytest.mark.parametrize("target", ["web", "web-server"])
def test_a_missing_prerequisite_refuses_it(cluster: FakeCluster, target: str) -> None:
    report = ServerReadiness(
        server="n1",
        boot_id="boot-n1",
        incarnation="i1",
        checked={"web-server": "web"},
        lacks={"web-server": (Lack(code=LackCode.PROGRAM, name="python3"),)},
    )
    cluster.online().put(KEYS.server_readiness("n1"), report)
    result = cluster.run("restart", target)
    assert (result.code, cluster.operations()) == (5, [])
    assert "python3" in result.err


def test_what_is_stopped_is_not_started(cluster: FakeCluster) -> None:
    owned = Ownership(group="web", epoch=3, owner="n1", stopped_resources=("web-ip",))
    cluster.online().put(KEYS.group("web"), owned)
    assert cluster.run("restart", "web-ip").code == 5
    cluster.put(KEYS.group("web"), Ownership(group="web", epoch=4))
    assert cluster.run("restart", "web").code == 5
    assert cluster.run("restart", "server/n1").code == cluster.run("restart", "wbe").code == 2
    assert cluster.operations() == []


def test_a_refused_stop_ends_it(cluster: FakeCluster) -> None:
    cluster.online().refuses["stop"] = "the cluster is paused"
    result = cluster.run("restart", "web")
    assert (result.code, requested(cluster)) == (5, {("stop", "group/web", None)})
    assert "group/web was not stopped" in result.err


def test_a_refused_start_is_tried_on_any_server(cluster: FakeCluster) -> None:
    cluster.online().answers["stop"] = (True, "stopped")
    cluster.refuses["start"] = "n1 cannot run group web"
    result = cluster.run("restart", "web")
    assert result.code == 6
    assert "group/web was stopped, and did not start again" in result.err
    assert requested(cluster) >= {("start", "group/web", "n1"), ("start", "group/web", None)}


@pytest.mark.parametrize(
    ("step", "state"),
    [(1, "will not be started again automatically"), (2, "was stopped, and its start is not")],
)
def test_an_interruption_names_the_state(cluster: FakeCluster, step: int, state: str) -> None:
    if step == 2:
        cluster.answers["stop"] = (True, "stopped")
    cluster.online().interrupt_when = lambda: len(cluster.operations()) == step
    result = cluster.run_until_interrupted("restart", "group/web")
    assert result.code == 130
    assert state in result.err
    assert result.err.endswith("next: clusterctl start group/web\n")


@pytest.mark.parametrize(("relation", "owner"), [("after", None), ("stopAfter", "n2")])
def test_it_is_refused_if_it_would_wait_for_another_group(
    cluster: FakeCluster, relation: str, owner: str | None
) -> None:
    group = "apiVersion: clusterctl/v1\nkind: Group\nmetadata: {name: %s}\nspec: {%s}\n"
    web = group % ("web", f"servers: [n1, n2], {relation}: [{{group: db}}]")
    path = cluster.online().file("two.yaml", f"{group % ('db', 'servers: [n2]')}---\n{web}")
    assert cluster.run("apply", "-f", path, "--yes").code == 0
    cluster.put(KEYS.group("db"), Ownership(group="db", epoch=1, owner=owner, boot_id="boot-n2"))
    cluster.answers |= {"stop": (True, "stopped"), "start": (True, "online on n1")}
    result = cluster.run("restart", "web")
    assert (result.code, cluster.operations()) == (5, [])
    assert "group/db" in result.err
    assert cluster.run("restart", "web", "--preempt").code == 0
    other = None if owner else "n2"
    cluster.put(KEYS.group("db"), Ownership(group="db", epoch=1, owner=other, boot_id="boot-n2"))
    report = GroupStatus(group="db", server="n2", epoch=1, phase=Phase.ONLINE)
    cluster.put(KEYS.group_status("n2", "db"), report)
    assert cluster.run("restart", "web").code == 0


def test_a_resource_that_needs_a_stopped_one_is_not_running(cluster: FakeCluster) -> None:
    cluster.online().answers |= {"stop": (True, "stopped"), "start": (True, "active")}
    assert cluster.run("set", "web-server", "dependsOn=[web-ip]", "--yes").code == 0
    owned = Ownership(group="web", epoch=3, owner="n1", stopped_resources=("web-ip",))
    cluster.put(KEYS.group("web"), owned)
    result = cluster.run("restart", "web-server")
    assert (result.code, cluster.operations()) == (5, [])
    assert "resource/web-server is not running" in result.err
