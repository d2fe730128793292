"""A plan that adds a database says what happens if its primary already runs elsewhere."""

import json

import pytest

from clusterctl.forecast.preview import Impact, ImpactKind
from clusterctl.planning.rules.stays_down import main_stops
from reconciler.decide.records import GroupStatus, Ownership, Phase, Wanted
from reconciler.decide.records.maintenance import Pause
from tests.clusterctl.cli.databases_setup import APP, REDIS, restore
from tests.support.cli import instances
from tests.support.cli.fixtures import KEYS, SPECS, WALL, FakeCluster

DATABASE = REDIS.split("---\n")[1].replace("group: db", "group: web")
FOLLOWER = APP.replace("group: db", "group: web")
STOPS_WITH_WEB = "after: [{group: web, whenStopped: stop}]"
MOVES = "moves if the primary of pg runs on another server"
ASSUMES = "this assumes that no other server runs a primary of pg"


@pytest.fixture
def running(cluster: FakeCluster) -> FakeCluster:
    cluster.monkeypatch.setattr("clusterctl.client.agent_inquiry.REPLY_TIMEOUT_S", 0.01)
    cluster.applied().online()
    return cluster


def web_with(line: str) -> str:
    return SPECS.replace("  servers: [n1, n2]", f"  servers: [n1, n2]\n  {line}")


def apply(cluster: FakeCluster, text: str) -> None:
    assert cluster.run("apply", cluster.file("before.yaml", text), "--yes").code == 0


def stop_web(cluster: FakeCluster, owner: str | None = None) -> None:
    record = Ownership(group="web", epoch=9, owner=owner, releasing=bool(owner))
    cluster.put(KEYS.group("web"), record.model_copy(update={"wanted": Wanted.OFFLINE}))


def add_follower(cluster: FakeCluster, text: str = FOLLOWER) -> None:
    apply(cluster, text)
    instances._own(cluster, "app", "n1", 1)
    status = GroupStatus(group="app", server="n1", epoch=1, phase=Phase.ONLINE)
    cluster.put(KEYS.group_status("n1", "app"), status)


def plan(cluster: FakeCluster, text: str) -> tuple[list[str], bool]:
    """Return the effects other than those on instances, and whether the plan interrupts."""
    planned = json.loads(cluster.run("plan", cluster.file("db.yaml", text), "-o", "json").out)
    assert not any("stays down" in hold for hold in planned["needsConfirmation"])
    effects = (one for one in planned["effects"] if "servers" not in one)
    return [f"{one['group']}: {one['text']}" for one in effects], planned["interrupts"]


@pytest.mark.parametrize("generation", [0, 1])
def test_a_running_group_may_move(running: FakeCluster, generation: int) -> None:
    restore(running, generation)
    assert plan(running, DATABASE) == (["web: pg starts on n1", f"web: {MOVES}"], True)
    told = running.run("apply", running.file("db.yaml", DATABASE), *["--yes"] * generation)
    assert (told.code, told.err.count(MOVES)) == (0, 1)
    assert "downtime" not in told.err


@pytest.mark.parametrize(("address", "verb"), [("2.100", "may stop"), ("2.105", "stops")])
def test_a_terminal_asks(running: FakeCluster, address: str, verb: str) -> None:
    running.monkeypatch.setattr("clusterctl.cli.apply_dialog.on_terminal", lambda: True)
    file = running.file("db.yaml", f"{SPECS.replace('2.100', address)}---\n{DATABASE}")
    told = running.run("apply", file, "--no-wait", stdin=b"n\n")
    assert f"This change {verb} running resources. Apply it?" in told.err
    assert "nothing was applied" in told.err


def test_a_pause_delays_the_move(running: FakeCluster) -> None:
    pause = Pause(target="group/web", until_wall=WALL + 60, revision=1)
    running.put(KEYS.pause("group.web"), pause)
    assert plan(running, DATABASE)[0][-1] == f"web: after the pause, {MOVES}"


def test_a_follower_moves_too(running: FakeCluster) -> None:
    add_follower(running)
    assert f"app: {MOVES}" in plan(running, DATABASE)[0]


@pytest.mark.parametrize("mode", ["auto", "manual"])
def test_a_running_group_follows_a_new_one(running: FakeCluster, mode: str) -> None:
    new = REDIS.replace("n3]}", f"n3], failover: {{mode: {mode}}}}}")
    planned = plan(running, f"{web_with('with: [{group: db}]')}---\n{new}")
    assert planned == ([f"db: starts on n1; {ASSUMES}", f"web: {MOVES}"], True)


def test_a_group_without_automatic_failover_stays(running: FakeCluster) -> None:
    apply(running, web_with("failover: {mode: manual}"))
    assert plan(running, DATABASE) == ([f"web: pg starts on n1; {ASSUMES}"], False)


def test_a_follower_with_the_database_stays(running: FakeCluster) -> None:
    add_follower(running)
    planned = plan(running, DATABASE.replace("group: web", "group: app"))
    assert planned == ([f"app: pg starts on n1; {ASSUMES}"], False)


@pytest.mark.parametrize("owner", [None, "n1"])
def test_a_stopped_leader_does_not_hold_its_follower(running: FakeCluster, owner: str) -> None:
    add_follower(running)
    stop_web(running, owner)
    planned = plan(running, DATABASE.replace("group: web", "group: app"))
    assert planned == (["app: pg starts on n1", f"app: {MOVES}"], True)


def test_a_stopped_leader_moves_no_follower(running: FakeCluster) -> None:
    add_follower(running)
    stop_web(running)
    assert plan(running, DATABASE) == ([], False)


def test_a_follower_without_another_server_does_not_move(running: FakeCluster) -> None:
    add_follower(running, FOLLOWER.replace("[n1, n2, n3]", "[n1]"))
    assert plan(running, DATABASE)[0] == ["web: pg starts on n1", f"web: {MOVES}"]


def test_a_group_that_stops_with_it_is_named(running: FakeCluster) -> None:
    add_follower(running, FOLLOWER.replace("with: [{group: web}]", STOPS_WITH_WEB))
    assert f"app: {MOVES.replace('moves', 'is interrupted')}" in plan(running, DATABASE)[0]


def test_each_new_database_has_its_own_effect(running: FakeCluster) -> None:
    add_follower(running, FOLLOWER.replace("with: [{group: web}]", STOPS_WITH_WEB))
    second = DATABASE.replace("group: web", "group: app").replace("name: pg", "name: pg2")
    effects = plan(running, f"{DATABASE}---\n{second}")[0]
    assert f"app: {MOVES.replace('pg', 'pg2')}" in effects
    assert f"app: {MOVES.replace('moves', 'is interrupted')}" in effects


def test_a_group_with_one_server_has_no_condition(running: FakeCluster) -> None:
    apply(running, SPECS.replace("[n1, n2]", "[n1]"))
    assert plan(running, DATABASE) == (["web: pg starts on n1"], False)


def test_the_target_of_a_move_is_not_certain(running: FakeCluster) -> None:
    planned = plan(running, f"{SPECS.replace('[n1, n2]', '[n2, n3]')}---\n{DATABASE}")
    assert planned == ([f"web: moves from n1 to n2; {ASSUMES}"], True)


def test_a_possible_move_does_not_hide_a_stop() -> None:
    stop = Impact("web", "stops", kind=ImpactKind.LATER, stops_on="n1", resources=("web-ip",))
    move = Impact("web", "may move", kind=ImpactKind.MAY_MOVE, stops_on="n1")
    assert main_stops([stop, move]) == {"web": stop}
