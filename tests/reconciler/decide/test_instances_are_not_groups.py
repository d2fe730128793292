"""A server that runs only instances is a server without groups, wherever that matters."""

from dataclasses import replace

import pytest

from reconciler.decide.fencing.drills import why_in_use
from reconciler.decide.local.serving import why_not_serving
from reconciler.decide.maintenance.cluster_shutdown import doubts_before_shutdown
from reconciler.decide.maintenance.doubts import about_groups
from reconciler.decide.maintenance.probation import failed_monitors, pending_monitors
from reconciler.decide.records import OperationKind, OperationPhase, Phase
from reconciler.decide.servers.drain import drain_result
from reconciler.decide.servers.pause import is_spared
from reconciler.decide.servers.store_leader import better_leader
from reconciler.loops.sidecars import user_groups
from tests.reconciler.decide.roles_setup import SERVERS, primary_on, replicas, report
from tests.support.actions.rules_setup import paused
from tests.support.decide.build import KEYS, Scene, granted, intent, result, verdict, written
from tests.support.decide.store_leader_setup import led_by


def test_the_stores_leader_leaves_the_primary_for_a_replica() -> None:
    snapshot = led_by(primary_on("n1"), "n1")
    restarted = replace(snapshot.ownerships["web@n3"], seen_at=snapshot.now)
    owned = {**snapshot.ownerships, "web@n3": restarted}
    assert better_leader(replace(snapshot, ownerships=owned)) == "n2"
    assert better_leader(led_by(primary_on("n1"), "n3")) is None


def test_an_instance_does_not_get_a_server_with_a_paused_group_fenced() -> None:
    scene = primary_on("n1").group("other").own("n3", "other")
    assert not is_spared(scene.snapshot(), "n3")
    assert is_spared(paused(scene, "group/other").snapshot(), "n3")
    assert not is_spared(scene.snapshot(), "n2")
    assert is_spared(paused(scene, "group/web").snapshot(), "n2")


@pytest.mark.parametrize("primary", ["n1", "n3"])
def test_only_a_primary_that_hears_nobody_is_challenged(primary: str) -> None:
    scene = primary_on(primary).hear("n3", sees=("n1", "n2"))
    assert (written(scene.decide(), KEYS.challenge("n3")) is not None) == (primary == "n3")
    scene.no_session("n3").absent_since["n3"] = scene.now - 2.8
    assert (intent(scene.decide()) is not None) == (primary == "n3")


def test_a_lost_replica_holds_up_neither_a_shutdown_nor_the_drain_of_its_server() -> None:
    scene = primary_on("n1").silence("n3").no_session("n3").cordon("n3")
    assert list(doubts_before_shutdown(scene.snapshot())) == []
    text = "n3 has no store session and still owns the instance of group web"
    assert drain_result(scene.snapshot(), "n3") == (False, text)
    assert drain_result(scene.fenced("n3").snapshot(), "n3")[0]


def test_a_refused_drill_names_no_derived_group() -> None:
    snapshot = primary_on("n1").cordon("n1").cordon("n2").snapshot()
    assert "n1 still owns web:" in str(why_in_use(snapshot, "n1"))
    assert "n2 still owns the instance of group web:" in str(why_in_use(snapshot, "n2"))


def test_an_update_waits_for_the_monitor_of_an_updated_instance() -> None:
    scene = Scene().resource("pg", runs="everywhere")
    for server in SERVERS:
        report(scene.own(server, f"web@{server}"), server, None)
    scene.monitor("answers", "resource/pg", n2="faulty", n3="healthy")
    for key, status in scene.monitor_status.items():
        scene.monitor_status[key] = status.model_copy(update={"probed_wall": scene.wall})
    assert list(pending_monitors(scene.snapshot(), {"web@n3"})) == []
    assert list(failed_monitors(scene.snapshot(), {"web@n2", "web@n3"})) == [
        "monitor answers of group web failed on n2: no route"
    ]


def test_load_balancers_and_metrics_are_told_of_no_derived_group() -> None:
    snapshot = primary_on("n1").snapshot()
    assert user_groups(snapshot, [*snapshot.specs.groups, "none"]) == ["web"]


def test_a_stopped_group_is_parked_once_while_its_instances_stop() -> None:
    scene = primary_on("n1").release("n1")
    scene.operation(OperationKind.STOP, "group/web", phase=OperationPhase.RUNNING)
    assert granted(scene.settle()) is None


@pytest.mark.parametrize(
    ("scores", "goes_on"),
    [(("100", "-INFINITY"), True), (("100", "-1"), False), (("-INFINITY", "-INFINITY"), False)],
)
def test_maintenance_goes_on_beside_a_replica_that_its_agent_keeps_in_reserve(
    scores: tuple[str, str], goes_on: bool
) -> None:
    snapshot = primary_on("n1", "1000", *scores).snapshot()
    assert (list(about_groups(snapshot, ["web"])) == []) == goes_on


def test_load_balancers_are_kept_from_an_owner_whose_instance_has_failed() -> None:
    scene = Scene().resource("pg", runs="everywhere").own("n1").local("web", Phase.ONLINE)
    assert why_not_serving(scene.snapshot(), "web") is None
    assert "has failed" in why_not_serving(scene.failed("n1", "web@n1").snapshot(), "web")
    assert why_not_serving(scene.local("web@n1", Phase.ONLINE).snapshot(), "web") is None


def test_a_person_is_told_what_to_do_about_two_primaries() -> None:
    found = verdict(report(report(replicas(), "n2", "primary"), "n3", "primary").decide())
    assert "n2 and n3 are primaries: demote or stop all but one by hand" in found.reasons
    assert found.next_command == "clusterctl logs group/web"


def test_the_stop_of_a_role_says_that_replicas_keep_running() -> None:
    scene = replicas().own("n1", stopped_resources=("pg",)).status("n1", 1, pg="inactive")
    scene.operation(OperationKind.STOP, "resource/pg", phase=OperationPhase.RUNNING)
    assert "its replicas keep running" in result(scene.decide())[1]
