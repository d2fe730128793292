"""The owner of a group that is moved serves until the target has prepared, or for a second."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.decide import decide
from reconciler.decide.operations.prepared_moves import MAX_WAIT_S
from reconciler.decide.records import Cordon, Operation, OperationKind, OperationPhase, Requester
from reconciler.decide.records.preparations import FEATURE, Prepared
from tests.support.decide.build import KEYS, Scene


def moving(me: str = "n1", age: float = 0.0, **more: Any) -> Scene:
    scene = Scene(me).own("n2").status("n2", 1).session("n3", features=(FEATURE,))
    move = Operation(id="01", kind=OperationKind.MOVE, target="group/web", to="n3", **more)
    return scene.put("operations", "01", move, age)


def prepared(scene: Scene, server: str = "n3", operation: str = "01") -> Scene:
    return scene.put("preparations", server, Prepared(server=server, operations=(operation,)))


def written(scene: Scene) -> dict[str, Any]:
    return {write.key: write.record for write in scene.decide().writes}


def test_a_move_stays_pending_until_its_own_target_reports_it() -> None:
    for scene in (moving(), prepared(moving(), "n1"), prepared(moving(), operation="00")):
        assert written(scene) == {}
        assert scene.decide().wake_at == scene.now + MAX_WAIT_S


def test_a_drain_does_not_send_the_group_elsewhere_meanwhile() -> None:
    assert written(moving().put("cordons", "n2", Cordon(server="n2"))) == {}


GO_ON: dict[str, Callable[[], Scene]] = {
    "reported": lambda: prepared(moving()),
    "too slow": lambda: moving(age=MAX_WAIT_S),
    "older agent": lambda: moving().session("n3"),
    "preempting": lambda: moving(preempt=True),
    "way back": lambda: moving(move_back=True),
    "by a monitor": lambda: moving(requester=Requester.MONITOR),
    "owner in doubt": lambda: moving().suspect("n2"),
}


@pytest.mark.parametrize("case", GO_ON)
def test_the_owner_is_asked_to_stop(case: str) -> None:
    found = written(GO_ON[case]())
    assert found[KEYS.group("web")].releasing
    assert found[KEYS.operation("01")].phase is OperationPhase.RUNNING


def test_a_target_that_dies_while_it_prepares_costs_no_outage() -> None:
    found = written(moving().silence("n3"))
    assert KEYS.group("web") not in found
    assert found[KEYS.operation("01")].phase is OperationPhase.FAILED


def test_the_target_reports_once_and_only_what_it_has_prepared() -> None:
    def reports(scene: Scene, *groups: str) -> list[tuple[str, ...]]:
        writes = decide(replace(scene.snapshot(), local_prepared=frozenset(groups))).own_writes
        return [one.record.operations for one in writes if isinstance(one.record, Prepared)]

    assert reports(moving("n3"), "db") == []
    assert reports(moving("n3"), "web") == [("01",)]
    assert reports(prepared(moving("n3")), "web") == []
