"""When a refused promotion is a failure, and who waits after one."""

import pytest

from reconciler.decide.records import GroupStatus, Phase
from tests.reconciler.decide.roles_setup import attributes, replicas
from tests.support.decide.build import WALL, Scene, granted, verdict


def refused(*scores: str, before: dict[str, int] | None = None) -> Scene:
    """n1 has just refused a promotion at epoch 9, and has stored no status for it yet."""
    scene = replicas(*scores).own("n1", epoch=9, since_wall=WALL, lost_elections=before)
    return scene.release("n1", epoch=9, cause="failed: pg: n2 has more data")


def failed_on(scene: Scene) -> list[str]:
    found = verdict(scene.decide())
    return [one.server for one in found.failures] if found else []


def test_the_named_server_is_next_at_once_and_nothing_has_failed() -> None:
    scene = refused("1", "1000", "10", before={"n3": 8})
    new = granted(scene.decide())
    assert (new.owner, new.lost_elections) == ("n2", {"n1": 1, "n3": 8})
    assert failed_on(scene) == []


def test_a_refusal_without_a_better_server_is_a_failure() -> None:
    assert failed_on(refused("10", "10", "10")) == ["n1"]


def test_a_failure_after_a_start_counts_despite_a_better_score() -> None:
    scene = refused("1", "1000", "10")
    status = GroupStatus(group="web", server="n1", epoch=9, phase=Phase.OFFLINE, proven={"pg": "1"})
    scene.group_status["n1", "web"] = status
    assert failed_on(scene) == ["n1"]


@pytest.mark.parametrize(("count", "backoff_s"), [(1, 2), (3, 8), (1000, 300)])
def test_servers_that_name_each_other_back_off(count: int, backoff_s: int) -> None:
    scene = refused("1", "1000", "10", before={"n2": count})
    assert verdict(scene.decide()).next_try_wall == pytest.approx(WALL + backoff_s)
    assert granted(scene.at(backoff_s - 0.5).decide()) is None
    assert granted(scene.at(backoff_s).decide()).owner == "n2"


def test_a_lost_election_stays_one_when_the_scores_change() -> None:
    scene = refused("1", "1000", "10", before={"n2": 3})
    scene.settle()
    attributes(scene, "n1", {"found-primary-pg": "false", "master-pg": "2000"})
    scene.settle()
    stored = scene.tables["verdicts"]["web"].record
    assert (stored.failures, stored.lost_election) == ((), 9)


def test_a_lost_election_does_not_excuse_a_failure_in_a_later_epoch() -> None:
    scene = refused("1", "1000", "10", before={"n2": 3})
    scene.settle()
    assert scene.tables["verdicts"]["web"].record.lost_election == 9
    attributes(scene, "n1", {"found-primary-pg": "false", "master-pg": "2000"})
    scene.own("n1", epoch=10, since_wall=WALL).release("n1", epoch=10, cause="failed: pg: error")
    assert failed_on(scene) == ["n1"]


@pytest.mark.parametrize(("ran_s", "kept"), [(1, {"n2": 8}), (61, None)])
def test_a_failure_does_not_wait_and_only_a_quick_one_keeps_the_count(ran_s, kept) -> None:
    new = granted(refused("10", "10", "10", before={"n2": 8}).at(ran_s).decide())
    assert (new.owner, new.lost_elections) == ("n2", kept)
