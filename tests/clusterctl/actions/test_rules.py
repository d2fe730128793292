"""Single decisions about pauses, and about drains that end."""

from typing import Any

import pytest

from reconciler.decide.actions import ResetSelf
from reconciler.decide.local.machine_actions import machine_obstacle
from reconciler.decide.records import OperationKind, OperationPhase, Phase
from reconciler.decide.records.maintenance import CLUSTER
from tests.support.actions.rules_setup import paused
from tests.support.decide.build import KEYS, WALL, Scene, dying, granted, intent, reasons, result


def moves(scene: Scene) -> list[tuple[str, str]]:
    scene.settle(30)
    found = (stored.record for stored in scene.tables["operations"].values())
    return [(one.target, one.to) for one in found if one.kind is OperationKind.MOVE]


def test_a_server_is_spared_only_if_all_its_groups_are_paused() -> None:
    scene = paused(dying().challenge("n3"), "group/web")
    assert intent(scene.decide()) is None
    assert "not fenced in maintenance mode" in reasons(scene)
    assert intent(scene.group("db").own("n3", "db").decide()) is not None
    decision = scene.fenced("n3").decide()
    assert (granted(decision), granted(decision, "db") is not None) == (None, True)


def test_an_operator_can_still_fence() -> None:
    scene = paused(dying()).operation(
        OperationKind.FENCE, "server/n3", phase=OperationPhase.RUNNING
    )
    assert intent(scene.decide()) is not None


def test_a_fence_that_has_not_begun_is_called_off() -> None:
    scene = paused(dying().slot("n3", counts_from=None))
    scene.settle()
    assert scene.fence_slot is not None
    assert scene.fence_slot.record.closed


def test_nobody_is_switched_on_or_ends_itself() -> None:
    off = Scene().own("n1").silence("n3").fenced("n3", power_on_due=True)
    assert off.decide().after_commit
    assert not paused(off).decide().after_commit
    stuck = Scene().own("n1", releasing=True).local("web", Phase.STOPPING, stuck="it hangs")
    assert any(isinstance(effect, ResetSelf) for effect in stuck.decide().effects)
    assert not any(isinstance(effect, ResetSelf) for effect in paused(stuck).decide().effects)
    assert "paused" in machine_obstacle(stuck.snapshot())


@pytest.mark.parametrize("mode", ["ask", "manual"])
def test_a_failover_is_neither_asked_for_nor_given_up(mode: str) -> None:
    scene = dying().group("web", failover={"mode": mode}).fenced("n3")
    assert granted(scene.decide()) is not None
    assert granted(paused(scene).decide()) is None


@pytest.mark.parametrize(
    ("kind", "target"),
    [("move", "group/web"), ("stop", "group/web"), ("stop", "resource/ip"), ("drain", "server/n2")],
)
def test_requests_are_refused_and_leave_nothing(kind: str, target: str) -> None:
    scene = paused(Scene().resource("ip").own("n2"), "group/web")
    decision = scene.operation(OperationKind(kind), target).decide()
    assert "clusterctl resume group/web" in str(result(decision))
    assert [write.key for write in decision.writes] == [KEYS.operation("01")]


def test_a_pause_that_cannot_be_read_counts() -> None:
    scene = Scene()
    scene.unreadable.add(KEYS.pause(CLUSTER))
    assert granted(scene.decide()) is None


def test_a_pause_ends_although_the_clock_was_set_back() -> None:
    scene = paused(Scene().own("n1")).at(601)
    scene.wall -= 86400
    scene.settle()
    assert scene.stored(KEYS.pause(CLUSTER)) is None


def drained(**cordon: Any) -> Scene:
    return Scene().own("n2").status("n2", 1).cordon("n3", groups=("web",), **cordon)


def test_the_end_of_a_drain_moves_nothing_unasked() -> None:
    scene = drained(until_wall=WALL + 60)
    assert (moves(scene), len(scene.tables["cordons"])) == ([], 1)
    assert (moves(scene.at(60)), len(scene.tables["cordons"])) == ([], 0)


def test_a_group_goes_back_when_its_mirror_has_caught_up() -> None:
    scene = drained().mirrored().copies("n2")
    assert moves(scene.operation(OperationKind.UNDRAIN, "server/n3", move_back=True)) == []
    assert moves(scene.copies("n2", "n3")) == [("group/web", "n3")]


@pytest.mark.parametrize(("later_s", "epoch"), [(3600, 1), (1, 2)])
def test_the_way_back_ends_after_an_hour_or_another_move(later_s: float, epoch: int) -> None:
    scene = drained(until_wall=WALL, move_back=True).mirrored().copies("n2")
    assert moves(scene) == []
    scene.at(later_s).own("n2", epoch=epoch).status("n2", epoch).copies("n2", "n3")
    assert (moves(scene), scene.tables["returns"]) == ([], {})


def test_more_groups_go_back_than_fit_into_a_transaction() -> None:
    scene, names = Scene().own("n1"), tuple(f"g{number}" for number in range(30))
    for name in names:
        scene.group(name).own("n2", name).status("n2", 1, name)
    scene.cordon("n3", groups=names, until_wall=WALL, move_back=True)
    assert sorted(moves(scene)) == sorted((f"group/{name}", "n3") for name in names)
