"""Placement by labels and attributes, and groups that stop with another one."""

from typing import Any

import pytest

from reconciler.decide.ownership.placement import Placing, candidates
from reconciler.decide.records import OperationKind, OperationPhase, Ownership, Wanted
from tests.reconciler.decide.roles_setup import attributes
from tests.support.decide.build import KEYS, Scene, granted, reasons, result

IN_B = {"label": "zone", "values": ["b"]}
PINGS = {"attribute": "pingd", "atLeast": 1}


def zoned(*rules: dict[str, Any], **more: Any) -> Scene:
    """n1 is in zone a, n3 in zone b, and n2 has no label."""
    scene = Scene().group("web", placement=rules, **more)
    for name, zone in (("n1", "a"), ("n3", "b")):
        metadata = scene.servers[name].metadata.model_copy(update={"labels": {"zone": zone}})
        scene.servers[name] = scene.servers[name].model_copy(update={"metadata": metadata})
    return scene


def told(scene: Scene) -> dict[str, str]:
    return {one.server: one.reason for one in candidates(scene.snapshot(), "web", Placing())}


def change(scene: Scene) -> Ownership:
    record = granted(scene.decide())
    assert record is not None, reasons(scene)
    return record


def test_a_required_label_excludes_the_other_servers_with_a_reason() -> None:
    scene = zoned(IN_B)
    assert change(scene).owner == "n3"
    assert "label zone is a, not b" in told(scene)["n1"]
    assert "label zone is not set" in told(scene)["n2"]


def test_a_preferred_label_orders_servers_and_excludes_none() -> None:
    preferred = {**IN_B, "rule": "prefer"}
    assert change(zoned(preferred)).owner == "n3"
    assert "label zone is a, not b" in told(zoned(preferred))["n1"]
    assert change(zoned(preferred).cordon("n3")).owner == "n1"
    assert granted(zoned(preferred).own("n1").status("n1", 1).decide()) is None


def test_an_attribute_of_an_earlier_boot_does_not_count() -> None:
    scene = attributes(zoned(PINGS), "n1", {"pingd": "1"}, boot_number=0)
    assert change(attributes(scene, "n2", {"pingd": "1"})).owner == "n2"


def test_a_grant_compares_the_attributes_that_it_relied_on() -> None:
    scene = attributes(zoned(PINGS), "n2", {"pingd": "1"})
    write = next(one for one in scene.decide().writes if one.key == KEYS.group("web"))
    assert (KEYS.attributes("n2"), scene.revision) in write.depends


def test_a_group_leaves_a_server_that_no_longer_matches_only_for_one_that_does() -> None:
    scene = attributes(zoned(PINGS).own("n1").status("n1", 1), "n1", {"pingd": "0"})
    assert granted(scene.decide()) is None
    assert "stays there, because no other server can run it" in reasons(scene)
    left = change(attributes(scene, "n2", {"pingd": "1"}))
    assert (left.releasing, left.cause) == (True, "on n1, attribute pingd is 0, not at least 1")


def test_a_group_with_manual_failover_stays_and_says_so() -> None:
    scene = zoned(IN_B, failover={"mode": "manual"}).own("n1").status("n1", 1)
    assert granted(scene.decide()) is None
    assert "its failover is not automatic" in reasons(scene)


def test_a_move_to_a_server_that_does_not_match_is_refused() -> None:
    scene = zoned(IN_B).own("n3").status("n3", 1)
    ended = result(scene.operation(OperationKind.MOVE, "group/web", to="n1").decide())
    assert ended is not None
    assert ended[0] is OperationPhase.FAILED
    assert "label zone is a, not b" in ended[1]


def dependent(relation: str, when_stopped: str = "stop") -> Scene:
    return (
        Scene()
        .group("db")
        .group("web", **{relation: [{"group": "db", "whenStopped": when_stopped}]})
    )


def with_stopped_db(scene: Scene) -> Scene:
    return scene.own(None, "db", wanted=Wanted.OFFLINE, cause="stopped by an operator")


@pytest.mark.parametrize("relation", ["with", "after"])
class TestWhenStopped:
    def test_it_starts_only_while_the_other_group_is_online(self, relation: str) -> None:
        scene = with_stopped_db(dependent(relation))
        assert granted(scene.decide()) is None
        assert "runs only while group db is online" in reasons(scene)
        assert change(scene.own("n2", "db", 4).status("n2", 4, "db")).started_after == {"db": 4}

    def test_a_start_by_hand_names_the_other_group(self, relation: str) -> None:
        scene = with_stopped_db(dependent(relation)).own(None, wanted=Wanted.OFFLINE)
        ended = result(scene.operation(OperationKind.START, "group/web").decide())
        assert ended is not None
        assert ended[0] is OperationPhase.FAILED
        assert "runs only while group db is online" in ended[1]

    def test_it_stops_with_the_other_group_and_stays_wanted(self, relation: str) -> None:
        stopped = change(with_stopped_db(dependent(relation)).own("n1").status("n1", 1))
        assert (stopped.releasing, stopped.wanted) == (True, Wanted.ONLINE)
        assert stopped.cause == "group db has stopped"

    def test_by_default_it_keeps_running(self, relation: str) -> None:
        scene = with_stopped_db(dependent(relation, "keep")).own("n1").status("n1", 1)
        assert granted(scene.decide()) is None

    def test_it_restarts_after_a_restart_that_it_has_missed(self, relation: str) -> None:
        scene = dependent(relation).own("n1", started_after={"db": 1}).status("n1", 1)
        assert granted(scene.own("n1", "db").status("n1", 1, "db").decide()) is None
        assert (
            change(scene.own("n1", "db", 2).status("n1", 2, "db")).cause == "group db was restarted"
        )
