"""A fence that somebody asks for, and a planned reboot, never cost the quorum together."""

from typing import Any

import pytest

from reconciler.decide.maintenance.doubts import about_quorum
from reconciler.decide.operations.drill_requests import refusal
from reconciler.decide.records import OperationKind, OperationPhase
from reconciler.decide.records.maintenance import CLUSTER, Procedure, ProcedureKind, ProcedureStep
from tests.support.decide.build import Scene, boot, intent, result

THREE, FIVE = ("n1", "n2", "n3"), ("n1", "n2", "n3", "n4", "n5")


def rebooting(servers: tuple[str, ...], step: ProcedureStep | None) -> Scene:
    """Without a step, n2 was told to reboot by its own system."""
    scene = Scene(servers=servers).members_answer(*servers).cordon("n2", boot_id=boot("n2"))
    if step is not None:
        given: dict[str, Any] = {
            "server": "n2",
            "boots": {"n2": boot("n2")},
            "begun": ("n2",),
            "reboot": True,
        }
        procedure = Procedure(
            id="1",
            kind=ProcedureKind.UPDATE,
            servers=("n2",),
            step=step,
            step_wall=scene.wall,
            **given,
        )
        scene.put("procedures", CLUSTER, procedure)
    return scene


@pytest.mark.parametrize("step", [ProcedureStep.POWER, None])
def test_the_fence_is_refused_while_another_server_goes_down(step: ProcedureStep | None) -> None:
    scene = rebooting(THREE, step).operation(OperationKind.FENCE, "server/n3")
    phase, text = result(scene.decide()) or (None, "")
    assert (phase, "while n2 reboots" in text) == (OperationPhase.FAILED, True)
    assert "while n2 reboots" in str(refusal(scene.cordon("n3").snapshot(), "n3"))


@pytest.mark.parametrize(
    ("servers", "step", "victim"),
    [
        (FIVE, ProcedureStep.POWER, "n3"),
        (THREE, ProcedureStep.POWER, "n2"),
        (THREE, ProcedureStep.COMMAND, "n3"),
    ],
)
def test_a_fence_that_leaves_a_quorum_is_made(
    servers: tuple[str, ...], step: ProcedureStep, victim: str
) -> None:
    scene = rebooting(servers, step).operation(OperationKind.FENCE, f"server/{victim}")
    assert intent(scene.store(scene.decide()).decide()) is not None


def test_a_reboot_waits_for_a_fence_that_was_asked_for() -> None:
    scene = rebooting(THREE, ProcedureStep.QUORUM)
    assert not list(about_quorum(scene.snapshot(), "n2"))
    scene.operation(OperationKind.FENCE, "server/n3")
    assert list(about_quorum(scene.snapshot(), "n2")) == ["a server is being fenced"]
