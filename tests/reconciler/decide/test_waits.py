"""Groups that wait for others before they start or stop: for whom, since when, what follows."""

from typing import Any

from reconciler.decide.records import OperationKind, OperationPhase, Phase, Requester, Wanted
from tests.support.decide.build import KEYS, Scene, granted, result, verdict, written

MOVE, START, STOP = OperationKind.MOVE, OperationKind.START, OperationKind.STOP
PENDING, RUNNING = OperationPhase.PENDING, OperationPhase.RUNNING
FAILED = OperationPhase.FAILED


def after_db(**more: Any) -> Scene:
    """web starts after db."""
    return Scene().group("web", after=[{"group": "db", **more}]).group("db")


def before_web(**more: Any) -> Scene:
    """db stops after web."""
    return Scene().group("web").group("db", stopAfter=[{"group": "web", **more}])


def online(made: Scene, server: str, group: str, epoch: int = 1) -> Scene:
    return made.own(server, group, epoch=epoch).status(server, epoch, group)


def reasons(made: Scene, group: str = "web") -> tuple[str, ...]:
    found = verdict(made.decide(), group)
    return found.reasons if found else ()


# -- start -----------------------------------------------------------------------------------


def test_a_group_waits_until_the_other_one_is_online() -> None:
    made = after_db()
    decision = made.decide()
    assert granted(decision, "db") is not None
    assert granted(decision) is None
    found = verdict(decision)
    assert found is not None
    assert found.phase is Phase.OFFLINE
    assert found.reasons[1] == (
        "waiting for group db to be online since 22:13:20 UTC; at 22:43:20 UTC it starts anyway"
    )
    assert found.next_command == "clusterctl why group/db"
    assert found.next_try_wall == made.wall + 1800
    made.store(decision).at(5)
    assert granted(made.decide()) is None
    made.status("n1", 1, "db")
    assert granted(made.decide()) is not None


def test_the_time_out_counts_from_the_first_moment_and_starts_it_all_the_same() -> None:
    made = after_db(timeout="60s")
    made.store(made.decide()).at(59)
    decision = made.decide()
    assert granted(decision) is None
    assert decision.wake_at == made.now + 1
    new = granted(made.at(1).decide())
    assert new is not None
    assert new.cause == "first start; starting without db, which is not online"


def test_who_waits_on_after_the_time_out_is_blocked_and_starts_when_it_can() -> None:
    made = after_db(timeout="60s", then="wait")
    assert reasons(made)[1].endswith("at 22:14:20 UTC it is reported as blocked")
    made.store(made.decide()).at(61)
    found = verdict(made.decide())
    assert found is not None
    assert found.phase is Phase.BLOCKED
    assert found.reasons[1].endswith("the wait has timed out")
    made.status("n1", 1, "db")
    assert granted(made.decide()) is not None


def test_a_group_that_runs_does_not_care_what_becomes_of_the_other_one() -> None:
    made = online(after_db(), "n1", "web").own(None, "db", wanted=Wanted.OFFLINE)
    assert granted(made.decide()) is None
    assert verdict(made.decide()) is None


def test_both_are_lost_with_their_server_and_start_in_order() -> None:
    made = online(online(after_db(), "n3", "web"), "n3", "db").silence("n3").fenced("n3")
    decision = made.decide()
    assert granted(decision, "db") is not None
    assert granted(decision) is None
    made.store(decision).status("n1", 2, "db")
    assert granted(made.decide()) is not None


def test_a_report_of_a_server_in_doubt_does_not_count() -> None:
    made = online(after_db(), "n3", "db").suspect("n3")
    assert granted(made.decide()) is None


def test_a_start_by_hand_waits_too_and_says_for_what() -> None:
    made = after_db().own(None, "web", wanted=Wanted.OFFLINE).own(None, "db", wanted=Wanted.OFFLINE)
    made.operation(START, "group/web")
    decision = made.decide()
    found = result(decision)
    assert found is not None
    assert found[0] is PENDING
    assert found[1].startswith("waiting for group db to be online since 22:13:20 UTC")
    assert granted(decision) is None
    made.store(decision).at(1800)
    decision = made.decide()
    assert result(decision) == (RUNNING, "")
    assert granted(decision) is not None


def test_a_start_that_preempts_does_not_wait() -> None:
    made = after_db().own(None, "web", wanted=Wanted.OFFLINE).own(None, "db", wanted=Wanted.OFFLINE)
    assert granted(made.operation(START, "group/web", preempt=True).decide()) is not None


def test_who_waits_after_a_failover_can_be_started_by_hand_at_once() -> None:
    made = online(after_db(), "n3", "web").own(None, "db", wanted=Wanted.OFFLINE)
    made.silence("n3").fenced("n3")
    assert granted(made.decide()) is None
    assert granted(made.operation(START, "group/web", preempt=True).decide()) is not None


def test_a_move_waits_rather_than_stop_what_could_not_start_again() -> None:
    made = online(after_db(), "n1", "web").own(None, "db", wanted=Wanted.OFFLINE)
    made.operation(MOVE, "group/web", to="n2")
    decision = made.decide()
    assert granted(decision) is None
    found = result(decision)
    assert found is not None
    assert found[0] is PENDING


def test_a_drained_server_keeps_what_could_not_start_elsewhere_yet() -> None:
    made = online(after_db(), "n1", "web").own(None, "db", wanted=Wanted.OFFLINE).cordon("n1")
    found = verdict(made.decide())
    assert found is not None
    assert found.phase is Phase.ONLINE
    assert found.reasons[0] == "drained: n1 is being drained"
    assert not found.stranded
    made.cordon("n1", boot_id="n1-boot-1")
    assert granted(made.decide()) is not None


def test_a_stop_that_follows_a_waiting_start_is_carried_out() -> None:
    made = online(after_db(), "n1", "web").own(None, "db", wanted=Wanted.OFFLINE)
    made.operation(MOVE, "group/web", "01").operation(STOP, "group/web", "02")
    decision = made.decide()
    assert result(decision, "02") == (RUNNING, "")
    new = granted(decision)
    assert new is not None
    assert new.wanted is Wanted.OFFLINE


# -- stop ------------------------------------------------------------------------------------


def test_a_stop_waits_for_the_group_that_must_stop_first() -> None:
    made = online(online(before_web(), "n1", "db"), "n2", "web").operation(STOP, "group/db")
    decision = made.decide()
    assert granted(decision, "db") is None
    assert result(decision) == (
        PENDING,
        "waiting for group web to stop since 22:13:20 UTC; at 22:43:20 UTC it stops anyway",
    )
    made.store(decision).at(10)
    assert written(made.decide(), KEYS.operation("01")) is None
    made.release("n2", "web")
    assert result(made.decide()) == (RUNNING, "")


def test_a_stop_goes_on_or_fails_after_the_time_out() -> None:
    made = online(online(before_web(timeout="60s"), "n1", "db"), "n2", "web")
    made.operation(STOP, "group/db").store(made.decide()).at(60)
    assert granted(made.decide(), "db") is not None
    made = online(online(before_web(timeout="60s", then="keep"), "n1", "db"), "n2", "web")
    made.operation(STOP, "group/db").store(made.decide()).at(60)
    decision = made.decide()
    assert granted(decision, "db") is None
    found = result(decision)
    assert found is not None
    assert found[0] is FAILED
    assert found[1].endswith("the wait has timed out: clusterctl stop group/web")


def test_the_stop_of_a_final_action_never_waits() -> None:
    made = online(online(before_web(), "n1", "db"), "n2", "web")
    made.operation(STOP, "group/db", requester=Requester.MONITOR)
    assert granted(made.decide(), "db") is not None


def test_a_move_does_not_wait_for_a_group_that_stays_where_it_is() -> None:
    made = online(online(before_web(), "n1", "db"), "n1", "web").operation(MOVE, "group/db")
    new = granted(made.decide(), "db")
    assert new is not None
    assert new.releasing


def test_on_a_drained_server_the_other_group_leaves_first() -> None:
    made = online(online(before_web(), "n1", "db"), "n1", "web").cordon("n1")
    decision = made.decide()
    assert granted(decision, "db") is None
    assert granted(decision) is not None
    assert "waiting for group web to stop" in reasons(made, "db")[1]
    made.store(decision).release("n1", "web")
    assert granted(made.decide(), "db") is not None


def both_together() -> Scene:
    """web runs with db, starts after it and stops before it."""
    made = Scene().group("web", **{"with": [{"group": "db"}]}, after=[{"group": "db"}])
    made.group("db", stopAfter=[{"group": "web"}])
    return online(online(made, "n1", "db"), "n1", "web")


def test_a_move_of_two_that_belong_together_stops_and_starts_them_in_order() -> None:
    made = both_together().operation(MOVE, "group/db", to="n2")
    decision = made.decide()
    assert granted(decision, "db") is None
    new = granted(decision)
    assert new is not None
    assert new.cause == "this group must stop before group db leaves n1"
    made.store(decision).release("n1", "web")
    decision = made.decide()
    assert granted(decision) is None
    new = granted(decision, "db")
    assert new is not None
    assert new.releasing
    made.store(decision).release("n1", "db")
    decision = made.decide()
    new = granted(decision, "db")
    assert new is not None
    assert new.owner == "n2"
    assert granted(decision) is None
    made.store(decision).status("n2", 2, "db")
    new = granted(made.decide())
    assert new is not None
    assert new.owner == "n2"
