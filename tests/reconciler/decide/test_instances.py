"""Derived specs, scores, turns of a rolling restart, and the right to write attributes."""

from collections.abc import Mapping
from typing import Any

import pytest

from reconciler.decide.records import OperationKind, OperationPhase, Phase, Wanted
from reconciler.decide.roles.derived import RoleSpec, read_saved
from reconciler.decide.roles.instances import (
    hides_primary,
    may_rival_a_primary,
    next_to_restart,
    ruled_out_by_instances,
    why_no_restart,
    why_unhealthy,
    why_unpromotable,
)
from reconciler.decide.roles.tools import instance_roles, right_to_write
from reconciler.decide.snapshot import Cloned
from specs.resource import Resource
from tests.reconciler.decide.roles_setup import SERVERS, attributes, primary_on, replicas, report
from tests.support.decide.build import KEYS, Plain, Scene, granted, reasons, result


def mixed(runs: str) -> Scene:
    scene = Scene().group("web", servers=["n1", "n2"], restarts={"max": 7})
    scene.resource("helper", runs="everywhere").resource("pg", runs=runs, depends_on=("helper",))
    return scene.resource("ip").resource("app", depends_on=("pg", "ip"))


def test_each_server_of_the_group_gets_a_pinned_group() -> None:
    specs = mixed("everywhere").snapshot().specs
    assert sorted(specs.groups) == ["web", "web@n1", "web@n2"]
    assert (specs.servers_of("web@n2"), specs.groups["web@n2"].spec.restarts.max) == (("n2",), 7)
    assert sorted(specs.resources_of("web@n2")) == ["helper@n2", "pg@n2"]
    assert specs.resources["pg@n2"].spec.depends_on == ("helper@n2",)


@pytest.mark.parametrize(
    ("runs", "cloned"),
    [("everywhere", Cloned(("helper", "pg"))), ("all-primary", Cloned(("helper", "pg"), "pg"))],
)
def test_the_owner_keeps_only_what_runs_once(runs: str, cloned: Cloned) -> None:
    specs = mixed(runs).snapshot().specs
    assert (specs.cloned, sorted(specs.resources_of("web"))) == ({"web": cloned}, ["app", "ip"])
    assert specs.resources["app"].spec.depends_on == ("ip",)


def test_the_owner_also_keeps_the_primary_role() -> None:
    specs = mixed("primary-replica").snapshot().specs
    assert specs.cloned["web"].one_primary
    assert isinstance(specs.resources_of("web")["pg"].spec, RoleSpec)
    assert specs.resources["app"].spec.depends_on == ("pg", "ip")


def read(saved: Mapping[str, Any]) -> Resource:
    return Resource.model_validate({**saved, "spec": Plain.model_validate(saved["spec"])})


@pytest.mark.parametrize("name", ["ip", "app", "pg", "pg@n1", "helper@n2"])
def test_a_restarted_agent_reads_what_it_has_saved(name: str) -> None:
    resource = mixed("primary-replica").snapshot().specs.resources[name]
    assert read_saved(resource.model_dump(mode="json", by_alias=True), read) == resource


@pytest.mark.parametrize(
    ("scores", "owner"),
    [
        (("10", "10", "10"), "n1"),
        (("9", "10", "10"), "n2"),
        (("1000", "1", "INFINITY"), "n3"),
        ((None, "-1", "0"), "n3"),
        (("-INFINITY", "nonsense", None), None),
    ],
)
def test_the_highest_score_wins_and_then_the_list(
    scores: tuple[str, ...], owner: str | None
) -> None:
    record = granted(replicas(*scores).decide())
    assert (record and record.owner) == owner


def test_a_first_grant_waits_for_a_starting_instance() -> None:
    scene = report(replicas(), "n3", phase=Phase.STARTING)
    assert granted(scene.decide()) is None
    assert "waiting for the instances on n3 to start" in reasons(scene)


def test_two_primaries_are_reported_at_once() -> None:
    scene = report(report(replicas(), "n2", "primary"), "n3", "primary")
    assert granted(scene.decide()) is None
    assert "n2: the instance on n3 is already a primary" in reasons(scene)


def test_only_a_negative_score_moves_a_primary() -> None:
    assert granted(primary_on("n1", "1", "1000", "1000").decide()) is None
    assert granted(primary_on("n1", None, "10", "10").decide()) is None
    released = granted(primary_on("n1", "-1", "10", "10").decide())
    assert released is not None
    assert (released.releasing, released.cause) == (True, "on n1, its promotion score is -1")


def test_replicas_stop_only_after_the_primary_role_has_ended() -> None:
    scene = primary_on("n1").own("n1", releasing=True, wanted=Wanted.OFFLINE)
    assert granted(scene.decide(), "web@n2") is None
    stopped = granted(scene.release("n1").decide(), "web@n2")
    assert stopped is not None
    assert stopped.releasing


def test_an_instance_that_returns_to_the_specs_while_it_stops_starts_again() -> None:
    scene = primary_on("n1").own("n2", "web@n2", releasing=True, wanted=Wanted.OFFLINE)
    scene.release("n2", "web@n2").settle()
    record = scene.tables["ownerships"]["web@n2"].record
    assert (record.owner, record.epoch, record.wanted) == ("n2", 2, Wanted.ONLINE)


def outdated(*servers: str) -> Scene:
    """All have read revision 2, and n1 is the primary."""
    scene = primary_on("n1")
    for server in SERVERS:
        role = "primary" if server == "n1" else "replica"
        report(scene, server, role, revision=2, outdated=server in servers)
    return scene


def test_the_owner_restarts_last() -> None:
    turns = [next_to_restart(outdated(*SERVERS[:n]).snapshot(), "web") for n in (3, 1, 0)]
    assert turns == ["n2", "n1", None]


def test_the_owner_is_not_first_because_it_has_read_the_spec_first() -> None:
    snapshot = report(outdated("n1"), "n2", revision=1).snapshot()
    assert next_to_restart(snapshot, "web") is None
    assert why_no_restart(snapshot, "web") == "on n2, the agent has not read the changed spec yet"


def test_no_instance_restarts_while_another_is_unhealthy() -> None:
    scene = report(outdated(*SERVERS), "n3", phase=Phase.FAILED, revision=2)
    assert next_to_restart(scene.snapshot(), "web") is None


def test_no_instance_restarts_until_the_last_one_has_run_for_a_while() -> None:
    snapshot = report(outdated("n1", "n3"), "n2", revision=2, settling=True).snapshot()
    assert next_to_restart(snapshot, "web") is None
    assert why_no_restart(snapshot, "web") == "on n2, the instance has only just started"


def test_tools_see_only_the_present_instances() -> None:
    scene = primary_on("n1").fenced("n3")
    assert instance_roles(scene.snapshot()) == {"pg": {"n1": "primary", "n2": "replica"}}
    assert instance_roles(scene.own("n2", "web@n2", 2).snapshot()) == {"pg": {"n1": "primary"}}


def test_an_instances_write_compares_both_ownerships_and_the_fence() -> None:
    scene = primary_on("n1", me="n2")
    owned = scene.tables["ownerships"]
    assert dict(right_to_write(scene.snapshot(), "pg") or ()) == {
        KEYS.group("web@n2"): owned["web@n2"].mod_revision,
        KEYS.group("web"): owned["web"].mod_revision,
        KEYS.fence("n2"): 0,
    }


def test_a_deposed_primary_or_a_fenced_server_may_not_write() -> None:
    deposed = primary_on("n1", me="n2").local("web", Phase.ONLINE)
    assert right_to_write(deposed.snapshot(), "pg") is None
    assert right_to_write(deposed.local("web", Phase.OFFLINE).snapshot(), "pg")
    assert right_to_write(primary_on("n1", me="n2").fenced("n2").snapshot(), "pg") is None


def test_a_resource_that_runs_once_writes_without_conditions() -> None:
    assert right_to_write(primary_on("n1").resource("ip").snapshot(), "ip") == ()


def test_a_restart_in_turns_is_only_for_instances_and_can_be_cancelled() -> None:
    scene = primary_on("n1").resource("ip").operation(OperationKind.RESTART, "resource/ip")
    assert result(scene.decide()) == (OperationPhase.FAILED, "resource/ip has no instances")
    scene.store(scene.operation(OperationKind.RESTART, "resource/pg").decide())
    assert next_to_restart(scene.snapshot(), "web") == "n2"
    scene.store(scene.operation(OperationKind.CANCEL, "operation/01", id="02").decide())
    assert next_to_restart(scene.snapshot(), "web") is None


def test_a_restart_in_turns_needs_every_replica() -> None:
    behind, down = primary_on("n1", "10", "10", "-1000"), primary_on("n1").no_session("n3")
    for scene, why in ((behind, "its promotion score is -1000"), (down, "the server is down")):
        phase, text = result(scene.operation(OperationKind.RESTART, "resource/pg").decide())
        assert (phase, f"on n3, {why}" in text) == (OperationPhase.FAILED, True)


def test_an_owner_that_reports_nothing_may_still_be_the_primary() -> None:
    def is_rival(scene: Scene) -> bool:
        return may_rival_a_primary(scene.snapshot(), "web")

    assert is_rival(primary_on("n1", me="n2"))
    assert is_rival(primary_on("n1", me="n2").no_session("n1"))
    assert not is_rival(primary_on("n1", me="n2").no_session("n1").fenced("n1"))
    assert not is_rival(report(primary_on("n1", me="n2"), "n1", "replica"))


def test_a_changed_spec_spares_the_only_good_replica() -> None:
    behind = attributes(outdated(*SERVERS), "n3", {"master-pg": "-1000"})
    assert next_to_restart(behind.snapshot(), "web") == "n3"
    down = outdated(*SERVERS).no_session("n3").snapshot()
    assert next_to_restart(down, "web") is None
    assert why_no_restart(down, "web") == "on n3, the server is down"


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_first_promotion_names_the_server_that_it_waits_for(is_lost: bool) -> None:
    scene = replicas().resource("pg", runs="all-primary")
    assert hides_primary(scene.snapshot(), "web") is None
    snapshot = (scene.no_session("n3") if is_lost else report(scene, "n3", "unknown")).snapshot()
    assert "waits until n3 reports" in (why_unhealthy(snapshot, "web", "n2") or "")
    assert hides_primary(report(scene, "n1", "primary").snapshot(), "web") is None


def test_a_replica_that_pgsql_has_disconnected_is_not_promoted_whatever_its_score() -> None:
    scene = attributes(replicas(), "n1", {"master-pg": "100", "pg-data-status": "DISCONNECT"})
    assert "DISCONNECT" in why_unpromotable(scene.snapshot(), "web", "n1")
    assert why_unpromotable(scene.snapshot(), "web", "n2") is None


def test_a_primary_that_is_being_deposed_is_not_taken_for_one_to_adopt() -> None:
    scene = attributes(report(replicas(), "n1", "primary"), "n1", {"diverged-pg": "true"})
    assert "promoted by hand" in ruled_out_by_instances(scene.snapshot(), "web", "n1")
