"""A group under recovery keeps operators' wishes waiting, visibly, unless they pre-empt it."""

from typing import Any

import pytest

from reconciler.decide.operations.recovery_lock import preempted_by
from reconciler.decide.records import MonitorStatus, OperationKind, OperationPhase, Requester
from tests.support.decide.build import Scene, granted, result

MOVE, START, STOP = OperationKind.MOVE, OperationKind.START, OperationKind.STOP
PENDING, RUNNING = OperationPhase.PENDING, OperationPhase.RUNNING
WAITS = "waiting while monitor m recovers group web (script)"


def recovering(owner: str = "n2", step: str = "script", **more: Any) -> Scene:
    scene = Scene().resource("address").own("n2").status("n2", epoch=1, address="active")
    status = MonitorStatus(
        monitor="m", server=owner, recovering=step, recovering_groups=("web",), **more
    )
    scene.monitor_status[owner, "m"] = status
    return scene


def test_a_wish_waits_and_says_for_what() -> None:
    for kind, target in ((MOVE, "group/web"), (STOP, "group/web"), (STOP, "resource/address")):
        scene = recovering().operation(kind, target)
        decision = scene.decide()
        assert result(decision) == (PENDING, WAITS)
        assert granted(decision) is None
        assert not scene.store(decision).decide().writes  # said once


def test_it_goes_on_when_the_step_is_over() -> None:
    scene = recovering().operation(MOVE, "group/web")
    scene.store(scene.decide())
    scene.monitor_status.clear()
    assert result(scene.decide()) == (RUNNING, "")


def test_a_preempting_wish_overtakes_one_that_waits() -> None:
    scene = recovering().operation(STOP, "group/web")
    scene.operation(MOVE, "group/web", id="02", preempt=True)
    record = granted(scene.decide())
    assert record is not None
    assert (record.releasing, record.operation) == (True, "02")
    assert preempted_by(scene.snapshot(), ("web",)) == "alice"
    assert preempted_by(scene.snapshot(), ("db",)) == ""


def test_a_wish_that_has_begun_is_not_held_up() -> None:
    scene = recovering().operation(MOVE, "group/web", phase=RUNNING)
    assert granted(scene.decide()) is not None


@pytest.mark.parametrize(
    "scene",
    [
        recovering("n3"),  # not the owner: what it says concerns nobody
        recovering(step=""),
        recovering().silence("n2"),
        recovering().no_session("n2"),
    ],
)
def test_only_the_recovery_of_a_healthy_owner_holds_the_group(scene: Scene) -> None:
    decision = scene.operation(STOP, "group/web").decide()
    assert result(decision)[1] != WAITS


def repeated_move(**later: Any) -> Scene:
    scene = recovering().operation(MOVE, "group/web", id="01")
    scene.store(scene.decide())
    return scene.operation(MOVE, "group/web", id="02", **later)


def phases(scene: Scene) -> list[OperationPhase]:
    return [scene.snapshot().operations[name].record.phase for name in ("01", "02")]


@pytest.mark.parametrize("has_recovery_ended", [False, True])
def test_a_move_repeated_with_preempt_replaces_the_waiting_one(has_recovery_ended):
    scene = repeated_move(preempt=True)
    if has_recovery_ended:  # the owner can abort it before the coordinator decides
        scene.monitor_status.clear()
    decision = scene.decide()
    assert granted(decision).operation == "02"
    assert phases(scene.store(decision)) == [OperationPhase.FAILED, RUNNING]
    said = scene.snapshot().operations["01"].record.result
    assert said == "replaced by operation 02, a preempting move requested by alice"


def test_a_move_that_was_already_overtaken_does_not_follow():
    scene = repeated_move(preempt=True, phase=RUNNING, begun=True)
    scene.monitor_status.clear()
    decision = scene.decide()
    assert granted(decision).operation == "02"
    assert phases(scene.store(decision)) == [OperationPhase.FAILED, RUNNING]


@pytest.mark.parametrize(
    "later", [{}, {"preempt": True, "to": "n9"}, {"preempt": True, "to": "n2"}]
)
def test_a_plain_refused_or_needless_move_replaces_nothing(later):
    scene = repeated_move(**later)
    assert phases(scene.store(scene.decide()))[0] is PENDING


def test_a_cancelled_move_replaces_nothing():
    scene = repeated_move(preempt=True).operation(OperationKind.CANCEL, "operation/02", id="03")
    assert phases(scene.store(scene.decide())) == [PENDING, OperationPhase.FAILED]


@pytest.mark.parametrize(("kind", "phase"), [(STOP, PENDING), (MOVE, RUNNING)])
def test_neither_a_stop_nor_a_running_move_is_replaced(kind, phase):
    scene = recovering().operation(kind, "group/web", id="01", phase=phase)
    scene.operation(MOVE, "group/web", id="02", preempt=True)
    assert phases(scene.store(scene.decide()))[0] is phase


def is_replaced(scene: Scene) -> bool:
    operations = scene.store(scene.decide()).snapshot().operations
    return operations["01"].record.result.startswith("replaced")


@pytest.mark.parametrize("earlier", [{"requester": Requester.MONITOR}, {"move_back": True}])
def test_a_move_that_nobody_typed_is_not_replaced(earlier):
    scene = recovering().operation(MOVE, "group/web", id="01", **earlier)
    assert not is_replaced(scene.operation(MOVE, "group/web", id="02", preempt=True))


@pytest.mark.parametrize(
    ("kind", "target", "later"),
    [
        (STOP, "group/web", {"id": "02", "preempt": True}),
        (MOVE, "group/db", {"id": "02", "preempt": True}),
        (MOVE, "group/web", {"id": "02"}),
        (MOVE, "group/web", {"id": "00", "preempt": True}),
    ],
)
def test_only_a_later_preempting_move_of_the_group_replaces_one(kind, target, later):
    scene = recovering(step="").operation(MOVE, "group/web", id="01")
    assert not is_replaced(scene.operation(kind, target, **later))


def test_a_move_that_the_ownership_names_is_not_replaced_while_still_pending():
    scene = repeated_move(preempt=True).own("n2", releasing=True, operation="01")
    assert not is_replaced(scene)


def test_a_move_that_has_reached_its_target_still_replaces_the_waiting_one():
    scene = recovering().operation(MOVE, "group/web", id="01")
    scene.operation(MOVE, "group/web", id="02", preempt=True, to="n2", phase=RUNNING, begun=True)
    assert is_replaced(scene)
