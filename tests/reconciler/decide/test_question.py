"""`failover.mode: ask`: a question after the proof, a deadline, and a default answer."""

from typing import Any

import pytest

from reconciler.decide.records import Cause, OperationKind, Ownership, Phase, Proof, Wanted
from reconciler.decide.records.maintenance import Pause
from specs.group import FailoverSpec
from tests.support.decide.build import KEYS, NOW, WALL, Scene, granted, verdict


def asking(**failover: Any) -> Scene:
    return Scene().group("web", failover={"mode": "ask", "askFor": "60s", **failover})


def asked(**failover: Any) -> Scene:
    scene = asking(**failover).own("n3", epoch=7).silence("n3").fenced("n3")
    scene.settle()
    return scene


def settled(scene: Scene) -> Ownership:
    scene.settle()
    stored = scene.stored(KEYS.group("web"))
    assert stored is not None
    return stored.record


def test_the_question_names_both_answers_and_the_deadline() -> None:
    decision = asking().own("n3", epoch=7).silence("n3").fenced("n3").decide()
    said, record = verdict(decision), granted(decision)
    assert said is not None
    assert record is not None
    assert (said.phase, said.next_try_wall) == (Phase.BLOCKED, WALL + 60)
    assert "n1? yes: clusterctl start group/web, no: clusterctl stop group/web" in said.reasons[1]
    assert (record.epoch, record.asked_wall) == (7, WALL)
    assert decision.wake_at is not None
    assert decision.wake_at <= NOW + 60


def test_nobody_is_asked_without_a_proof() -> None:
    assert granted(asking().own("n3").silence("n3").decide()) is None


def test_the_deadline_does_not_replace_the_proof() -> None:
    assert granted(asking().own("n3", asked_wall=WALL - 600).silence("n3").decide()) is None


def test_it_fails_over_at_the_deadline_and_not_before() -> None:
    scene = asked()
    assert settled(scene.at(59)).epoch == 7
    new = settled(scene.at(1))
    assert (new.owner, new.epoch, new.proof, new.asked_wall) == ("n1", 8, Proof.FENCED, 0.0)


def test_it_stays_stopped_if_that_is_the_default() -> None:
    new = settled(asked(then="manual").at(60))
    assert (new.owner, new.wanted, new.asked_wall) == (None, Wanted.OFFLINE, 0.0)


@pytest.mark.parametrize(("to", "owner"), [(None, "n1"), ("n2", "n2")])
def test_start_means_yes(to: str | None, owner: str) -> None:
    assert settled(asked().operation(OperationKind.START, "group/web", to=to)).owner == owner


def test_stop_means_no_also_after_the_deadline() -> None:
    scene = asked().operation(OperationKind.STOP, "group/web")
    scene.settle()
    assert settled(scene.at(600)).owner is None


def test_an_owner_that_comes_back_gets_its_group_without_an_answer() -> None:
    scene = asking().own("n3", epoch=7, asked_wall=WALL - 5)
    new = settled(scene.release("n3", epoch=7, cause="the server was restarted"))
    assert (new.owner, new.epoch) == ("n3", 8)


def test_a_group_that_failed_on_its_server_asks_too() -> None:
    scene = asking(choice="priority").own("n1").release("n1", cause="failed: it broke")
    assert settled(scene).epoch == 1
    assert settled(scene.at(60)).owner == "n2"


def test_a_drain_asks_nothing() -> None:
    scene = asking().own("n3").cordon("n3")
    scene.settle()
    assert settled(scene.release("n3")).owner == "n1"


def test_a_clock_that_was_far_ahead_does_not_put_off_the_deadline() -> None:
    scene = asking().own("n3", asked_wall=WALL + 86400).silence("n3").fenced("n3")
    assert settled(scene).owner == "n1"


@pytest.mark.parametrize("mode", ["ask", "manual"])
def test_an_earlier_drain_is_no_consent_to_a_later_failover(mode: str) -> None:
    scene = Scene().group("web", failover={"mode": mode})
    scene.own("n3", epoch=7, **Cause.drained("n1 is being drained").fields())
    assert settled(scene.silence("n3").fenced("n3")).epoch == 7


def test_a_deadline_without_a_question_is_refused() -> None:
    with pytest.raises(ValueError, match="mode: ask"):
        FailoverSpec.model_validate({"askFor": "1m"})


def test_a_pause_does_not_use_up_the_time_for_an_answer() -> None:
    scene = asked().put(
        "pauses", "cluster", Pause(target="cluster", for_s=600, until_wall=WALL + 600)
    )
    assert settled(scene).asked_wall == 0.0
    again = settled(scene.at(601))
    assert (again.epoch, again.asked_wall) == (7, WALL + 601)
