"""A commit that timed out may still arrive. It must not carry out an operation that has failed."""

import pytest

from reconciler.adapters.transaction_rules import MAX_OPERATIONS
from reconciler.decide.actions import Write
from reconciler.decide.records import OperationKind, OperationPhase
from tests.support.decide.build import KEYS, Scene, granted, result

COMPARED_BY_EVERY_COMMIT = 4


def compared(decision) -> dict[str, int]:
    return dict(pair for w in decision.writes for pair in ((w.key, w.expected), *w.depends))


@pytest.mark.parametrize("kind", [OperationKind.MOVE, OperationKind.STOP, OperationKind.START])
def test_an_operation_and_its_cancellation_exclude_each_other(kind: OperationKind) -> None:
    scene = Scene().group("web", startup="manual")
    if kind is not OperationKind.START:
        scene.own("n2").status("n2", 1)
    begins = scene.operation(kind, "group/web", phase=OperationPhase.RUNNING).decide()
    cancels = scene.operation(OperationKind.CANCEL, "operation/01", "02").decide()
    assert granted(begins).operation == "01"
    assert result(cancels)[0] is OperationPhase.FAILED
    for key in (KEYS.operation("01"), KEYS.group("web")):
        assert compared(begins)[key] == compared(cancels)[key]


def test_an_unreadable_ownership_does_not_block_a_cancellation() -> None:
    scene = Scene().group("web").operation(OperationKind.MOVE, "group/web")
    scene.operation(OperationKind.CANCEL, "operation/01", "02")
    scene.unreadable.add(KEYS.group("web"))
    decision = scene.decide()
    assert result(decision)[0] is OperationPhase.FAILED
    assert KEYS.group("web") not in compared(decision)


def test_many_refusals_fit_into_a_transaction_beside_a_grant_with_many_rivals() -> None:
    scene = Scene()
    for name in ("web", *(f"rival{number}" for number in range(90))):
        scene.group(name, exclusion="require", startup="manual")
    scene.settle(20)
    scene.operation(OperationKind.START, "group/web")
    for number in range(30):
        scene.operation(OperationKind.MOVE, f"group/absent{number}", f"1{number:02}")
    decision = scene.decide()
    assert granted(decision).owner
    assert 100 < len(compared(decision)) <= MAX_OPERATIONS - COMPARED_BY_EVERY_COMMIT
    scene.settle()
    assert [i for i, one in scene.snapshot().operations.items() if one.record.is_open] == ["01"]


def test_an_operation_that_began_in_a_full_transaction_is_not_cancelled() -> None:
    scene = Scene().group("web").own("n2", releasing=True, operation="01").status("n2", 1)
    scene.operation(OperationKind.MOVE, "group/web")
    decision = scene.operation(OperationKind.CANCEL, "operation/01", "02").decide()
    assert result(decision, "02") == (OperationPhase.FAILED, "move group/web has already begun")


def test_a_step_of_maintenance_that_does_not_fit_is_left_out_whole(monkeypatch) -> None:
    many = tuple((f"/other/{number}", 0) for number in range(120))
    step = [Write("/step/1", None, 0), Write("/step/2", None, 0, depends=many)]
    monkeypatch.setattr("reconciler.decide.decide.plan_maintenance", lambda *_: step)
    decision = Scene().group("web").decide()
    assert granted(decision).owner
    assert "/step/1" not in compared(decision)
