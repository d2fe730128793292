"""diff tells what would happen to what runs."""

import json

from reconciler.decide.records import GroupStatus, Ownership, Phase, Retry, Wanted
from tests.clusterctl.planning.apply_effects_setup import failed
from tests.support.cli.fixtures import KEYS, SPECS, WALL, FakeCluster


def test_diff_tells_which_group_would_move_or_restart(cluster: FakeCluster) -> None:
    cluster.online()
    moved = cluster.file("m.yaml", SPECS.replace("servers: [n1, n2]", "servers: [n2, n3]"))
    result = cluster.run("diff", "-f", moved)
    assert result.code == 1, result.err
    assert "effect: group/web: moves from n1 to n2" in result.out
    other = cluster.file("r.yaml", SPECS.replace("10.77.2.100/24", "10.77.2.101/24"))
    out = cluster.run("diff", "-f", other).out
    assert "effect: group/web: web-ip, web-server restart on n1" in out


def test_diff_says_when_nothing_is_disturbed(cluster: FakeCluster) -> None:
    cluster.online()
    text = SPECS.replace("servers: [n1, n2]", "servers: [n1, n2]\n  activationRetries: 2")
    out = cluster.run("diff", "-f", cluster.file("n.yaml", text)).out
    assert "effect: nothing that runs is interrupted" in out
    same = cluster.run("diff", "-f", cluster.file("s.yaml", SPECS))
    assert same.code == 0
    assert "effect" not in same.out


def test_apply_and_diff_say_what_stays_down_and_why(cluster: FakeCluster) -> None:
    cluster.online()
    failed(cluster)
    same = cluster.file("same.yaml", SPECS)
    told = "group/web is still failed: failed 3 times, most recently on n2: no license; "
    told += "the next attempt is at"
    assert told in cluster.run("apply", "-f", same).err
    assert told in cluster.run("diff", "-f", same).out
    shown = json.loads(cluster.run("apply", "-f", same, "-o", "json").out)
    assert told in shown["staysDown"][0]


def test_a_changed_group_does_not_stay_down(cluster: FakeCluster) -> None:
    cluster.online()
    failed(cluster)
    other = SPECS.replace("10.77.2.100/24", "10.77.2.101/24")
    result = cluster.run("apply", "-f", cluster.file("other.yaml", other))
    assert result.code == 0, result.err
    assert "still failed" not in result.err


def test_what_an_operator_stopped_stays_stopped(cluster: FakeCluster) -> None:
    cluster.online()
    stopped = Ownership(group="web", epoch=5, wanted=Wanted.OFFLINE, cause="stopped by an operator")
    cluster.put(KEYS.group("web"), stopped)
    other = SPECS.replace("10.77.2.100/24", "10.77.2.101/24")
    result = cluster.run("apply", "-f", cluster.file("other.yaml", other))
    assert "group/web stays stopped: stopped by an operator" in result.err
    assert "next: clusterctl start group/web" in result.err


def test_a_released_group_is_not_called_stopped(cluster: FakeCluster) -> None:
    released = Ownership(group="web", epoch=5, wanted=Wanted.OFFLINE, left_on="n2")
    cluster.online().put(KEYS.group("web"), released)
    other = SPECS.replace("10.77.2.100/24", "10.77.2.101/24")
    result = cluster.run("apply", "-f", cluster.file("other.yaml", other))
    assert "stays released on n2, and is not restarted; next: clusterctl adopt web" in result.err
    assert "stays stopped" not in result.err


def test_the_next_try_is_shown_and_needs_nobody(cluster: FakeCluster) -> None:
    cluster.online()
    failed(cluster)
    shown = json.loads(cluster.run("get", "group/web", "-o", "json").out)
    status = (shown[0] if isinstance(shown, list) else shown)["status"]
    assert status["phase"] == "failed"
    assert status["nextTry"]
    assert not status["needsPerson"]


def test_a_mistake_that_never_ran_is_deleted_without_a_stop(cluster: FakeCluster) -> None:
    cluster.online()
    retry = Retry(resource="web-server", reason="no such program", next_wall=WALL + 60)
    report = GroupStatus(group="web", server="n1", epoch=3, phase=Phase.ONLINE, retries=(retry,))
    cluster.put(KEYS.group_status("n1", "web"), report)
    result = cluster.run("delete", "resource/web-server")
    assert result.code == 0, result.err
