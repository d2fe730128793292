"""`fence drill`: a drained server goes off and on again; nobody whom anybody needs."""

from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.actions import PowerOn
from reconciler.decide.fencing.attempts import levels_to_try
from reconciler.decide.fencing.drills import device_digest, drilled_levels
from reconciler.decide.fencing.plan import matters
from reconciler.decide.fencing.power_on import MAX_TRIES
from reconciler.decide.operations.drill_requests import IDLE_S, RETURN_S
from reconciler.decide.records import (
    Cordon,
    Drill,
    DrillStep,
    FenceOutcome,
    FenceReason,
    OperationKind,
    OperationPhase,
)
from reconciler.decide.snapshot import LocalFence
from tests.support.decide.build import KEYS, Scene, boot, intent, result, written

DONE, FAILED, RUNNING = OperationPhase.DONE, OperationPhase.FAILED, OperationPhase.RUNNING
GUID = "guid-n3"


def drained(scene: Scene | None = None, server: str = "n3") -> Scene:
    return (scene or Scene()).put("cordons", server, Cordon(server=server))


def asked(scene: Scene, server: str = "n3", id: str = "01") -> Scene:  # noqa: A002
    return scene.operation(OperationKind.FENCE_DRILL, f"server/{server}", id)


def begun(scene: Scene | None = None) -> Scene:
    """The first decision has recorded the drill; the next one fences."""
    made = asked(drained(scene))
    return made.store(made.decide())


def fenced(scene: Scene, **more: Any) -> Scene:
    """The executor has written its result and closed the slot."""
    scene.fence_slot = None
    return scene.fenced("n3", age=0.0, **{"attempt": 1, "guid": GUID, **more})


def off(scene: Scene | None = None) -> Scene:
    made = fenced(begun(scene).silence("n3"), power_on_due=True)
    return made.store(made.decide())


def back(scene: Scene) -> Scene:
    return scene.hear("n3", boot_id="n3-boot-2").session("n3", "n3-boot-2", age=0.0)


def drill(scene: Scene) -> Drill:
    found = scene.snapshot().drills["n3"].record
    assert isinstance(found, Drill)
    return found


# -- whether it may begin ----------------------------------------------------------------------


def refused(scene: Scene) -> str:
    found = result(asked(scene).decide())
    assert found is not None
    assert found[0] is FAILED
    return found[1]


@pytest.mark.parametrize(
    ("scene", "reason"),
    [
        (Scene(), "n3 is not drained: clusterctl drain n3"),
        (Scene().put("cordons", "n3", Cordon(server="n3", boot_id=boot("n3"))), "being shut down"),
        (drained().own("n3"), "n3 still owns web: clusterctl drain n3"),
        (drained(Scene().server("n3", levels=0)), "n3 has no fence device"),
        (drained().no_session("n3").silence("n3"), "n3 is not online"),
        (drained().slot("n2"), "n2 is being fenced: clusterctl fence status"),
        (drained().members_answer("n1", "n3"), "would lose the store's quorum"),
        (
            drained(Scene(servers=("n1", "n2", "n3", "n4")).no_session("n4").silence("n4")),
            "without n3 only 2 of 4 servers would be online",
        ),
    ],
)
def test_whoever_is_needed_is_not_drilled(scene: Scene, reason: str) -> None:
    assert reason in refused(scene)


def test_two_servers_asked_for_at_once_are_not_drilled_together() -> None:
    scene = asked(asked(drained(drained(), "n2"), "n2", "01"), "n3", "02")
    scene.store(scene.decide())
    assert (result(scene.decide(), "02") or ("", ""))[1].startswith(
        "a fence drill of n2 is in progress"
    )


def test_members_that_were_not_asked_yet_are_waited_for() -> None:
    scene = asked(drained()).members_answer()
    wish = scene.tables["operations"]["01"]
    scene.tables["operations"]["01"] = replace(wish, seen_at=scene.now)
    assert result(scene.decide()) is None
    assert any(type(effect).__name__ == "AskMembers" for effect in scene.decide().effects)


# -- off ---------------------------------------------------------------------------------------


def test_a_drill_fences_as_usual_once_it_is_recorded() -> None:
    decision = begun().decide()
    found = intent(decision)
    assert found is not None
    assert (found.victim, found.reason, found.attempt) == ("n3", FenceReason.DRILL, 1)
    write = next(w for w in decision.writes if w.key == KEYS.fence_slot)
    assert {key for key, _ in write.depends} == {KEYS.drill("n3"), KEYS.cordon("n3")}


def test_failures_of_an_earlier_drill_hold_up_nothing() -> None:
    scene = Scene().fenced("n3", FenceOutcome.FAILED, attempt=12, age=0.1)
    found = intent(begun(scene).decide())
    assert found is not None
    assert found.attempt == 1


def test_who_takes_groups_again_is_not_switched_off() -> None:
    scene = begun()
    del scene.tables["cordons"]["n3"]
    decision = scene.decide()
    assert intent(decision) is None
    assert result(decision) == (
        FAILED,
        "switching off failed: n3 is not drained: clusterctl drain n3",
    )


def test_a_device_that_fails_from_everywhere_ends_it_and_the_server_runs_on() -> None:
    scene = fenced(begun(), outcome=FenceOutcome.FAILED, detail="no answer", attempt=1)
    second = intent(scene.decide())
    assert second is not None
    assert second.executor == "n2"
    decision = fenced(scene, outcome=FenceOutcome.FAILED, detail="no answer", attempt=2).decide()
    assert result(decision) == (FAILED, "switching off failed: no answer")
    assert decision.after_commit == ()
    scene.store(decision)
    assert (drill(scene).passed, drill(scene).step) == (False, DrillStep.OFF)
    assert intent(scene.decide()) is None


def of_level(level: int) -> Scene:
    """Both levels of n3 have passed a drill before."""
    scene = drained(Scene().server("n3", levels=2))
    fencing = scene.snapshot().specs.servers["n3"].spec.fencing
    assert fencing is not None
    proven = tuple(map(device_digest, fencing.levels))
    scene.put(
        "drills", "n3", Drill(server="n3", operation="", boot_id="", passed=True, proven=proven)
    )
    return scene.operation(OperationKind.FENCE_DRILL, "server/n3", "01", level=level)


def test_a_drill_of_one_level_tries_no_other_and_voids_only_that() -> None:
    scene = of_level(1)
    scene.store(scene.decide())
    for attempt in (1, 2):
        found = intent(scene.decide())
        assert found is not None
        assert (found.level, found.attempt) == (1, attempt)
        fenced(scene, outcome=FenceOutcome.FAILED, detail="no answer", attempt=attempt)
    assert result(scene.decide()) == (FAILED, "switching off failed: no answer")
    assert drilled_levels(scene.store(scene.decide()).snapshot(), "n3") == (0,)
    assert levels_to_try(scene.snapshot(), "n3") == range(2)


def test_a_power_off_without_a_result_voids_the_level_too() -> None:
    """The coordinator cannot tell whether the device hung or no command was sent."""
    scene = of_level(1)
    scene.store(scene.decide())
    for seconds in range(0, 300, 10):
        scene.at(seconds).store(scene.decide())
    assert "did not report a result" in drill(scene).detail
    assert drilled_levels(scene.snapshot(), "n3") == (0,)


def test_a_level_that_does_not_exist_is_refused() -> None:
    text = "n3 has no fence level 2; its last one is 1: clusterctl fence status"
    assert result(of_level(2).decide()) == (FAILED, text)


def test_a_server_that_went_off_without_a_proof_is_switched_on_again() -> None:
    scene = begun().silence("n3")
    fenced(scene, outcome=FenceOutcome.FAILED, detail="reads on", attempt=2)
    scene.store(scene.decide())
    assert PowerOn("n3", 0.0) in scene.at(1).decide().after_commit
    assert result(back(scene).decide()) == (FAILED, "switching off failed: reads on")


def off_without_a_proof() -> Scene:
    scene = fenced(begun().silence("n3"), outcome=FenceOutcome.FAILED, detail="reads on", attempt=2)
    return scene.store(scene.decide())


def booting_after_the_backoff(*, owns: bool) -> Scene:
    """The session of the boot that the drill has ended is still in the store."""
    scene = off_without_a_proof()
    scene.fenced("n3", FenceOutcome.FAILED, attempt=2, age=10.0, power_on_tries=1)
    return (scene.own("n3") if owns else scene).silence("n3").challenge("n3")


def test_its_old_session_does_not_get_a_booting_server_fenced_again() -> None:
    assert intent(booting_after_the_backoff(owns=False).decide()) is None


def test_another_failed_fence_during_the_drill_is_followed_by_another_power_on() -> None:
    scene = booting_after_the_backoff(owns=True)
    scene.store(scene.decide())
    assert scene.fence_slot is not None
    scene.local_fences[scene.fence_slot.record.nonce] = LocalFence(FenceOutcome.FAILED, "reads on")
    assert written(scene.decide(), KEYS.fence("n3")).power_on_due


def test_a_stalled_coordinator_does_not_take_the_server_for_running() -> None:
    """Right after its own stall, a heartbeat daemon suspects nobody."""
    scene = fenced(begun(), outcome=FenceOutcome.FAILED, detail="reads on", attempt=2)
    scene.pulse["paused"] = True
    decision = scene.store(scene.decide()).at(1).decide()
    assert (result(decision), decision.after_commit) == (None, (PowerOn("n3", 0.0),))


def test_a_new_boot_is_back_even_for_a_stalled_coordinator_and_can_be_fenced() -> None:
    scene = back(off())
    scene.pulse["paused"] = True
    assert (result(scene.decide()) or ("", ""))[0] is DONE
    assert matters(scene.snapshot(), "n3")


def test_no_decision_both_fences_a_server_and_powers_it_on() -> None:
    scene = booting_after_the_backoff(owns=True)
    decision = scene.fenced(
        "n3", FenceOutcome.FAILED, attempt=3, age=0.5, power_on_due=True
    ).decide()
    assert intent(decision) is not None
    assert decision.after_commit == ()


@pytest.mark.parametrize("is_overwritten", [False, True])
def test_a_confirmation_fails_the_drill_and_keeps_the_server_off(is_overwritten: bool) -> None:
    person = FenceOutcome.CONFIRMED_BY_PERSON
    if is_overwritten:  # by an attempt that was in progress
        more = {"power_on_due": True, "earlier": {boot("n3"): person}}
        scene = fenced(off_without_a_proof(), outcome=FenceOutcome.FAILED, **more)
    else:
        scene = fenced(begun().silence("n3"), outcome=person)
    decision = scene.no_session("n3").at(1).decide()
    text = "switching off failed: " + ("reads on; " if is_overwritten else "")
    text += "an operator confirmed that n3 is off: clusterctl fence on n3"
    assert (result(decision), decision.after_commit) == ((FAILED, text), ())
    assert not scene.store(decision).snapshot().fences["n3"].record.power_on_due


def test_an_attempt_that_succeeds_after_a_confirmation_powers_nothing_on() -> None:
    scene = begun()
    scene.store(scene.decide()).silence("n3").fenced("n3", FenceOutcome.CONFIRMED_BY_PERSON)
    scene.local_fences[scene.fence_slot.record.nonce] = LocalFence(FenceOutcome.CONFIRMED_OFF, "")
    record = scene.store(scene.decide()).snapshot().fences["n3"].record
    assert (record.outcome, record.power_on_due) == (FenceOutcome.CONFIRMED_BY_PERSON, False)
    assert scene.fence_slot.record.closed


def test_a_level_that_needed_a_confirmation_must_be_drilled_again() -> None:
    scene = of_level(1)
    fenced(scene.store(scene.decide()).silence("n3"), outcome=FenceOutcome.CONFIRMED_BY_PERSON)
    assert drilled_levels(scene.store(scene.decide()).snapshot(), "n3") == (0,)


def test_each_boot_that_the_drill_tried_to_end_is_powered_on() -> None:
    """The server has rebooted between two attempts, and an old boot was once confirmed off."""
    scene = fenced(back(begun()), outcome=FenceOutcome.FAILED, detail="reads on", attempt=2)
    boots = {"covers": ("old", "n3-boot-2"), "earlier": {"old": FenceOutcome.CONFIRMED_BY_PERSON}}
    scene.put("fences", "n3", scene.snapshot().fences["n3"].record.model_copy(update=boots))
    scene.pulse["paused"] = True
    assert scene.store(scene.decide()).at(1).decide().after_commit == (PowerOn("n3", 0.0),)
    assert not matters(scene.snapshot(), "n3")


def test_a_drill_that_nobody_can_carry_out_ends() -> None:
    scene = begun().members_answer("n1")
    assert intent(scene.decide()) is None
    assert scene.decide().wake_at is not None
    found = result(scene.at(IDLE_S).members_answer("n1").decide())
    assert found is not None
    assert found[0] is FAILED
    assert "would lose the store's quorum" in found[1]


# -- and on again ------------------------------------------------------------------------------


def test_it_comes_back_on_even_if_a_fenced_server_would_stay_off() -> None:
    scene = fenced(begun(Scene().server("n3", after="stay-off")).silence("n3"), power_on_due=True)
    assert scene.at(1).decide().after_commit == (PowerOn("n3", 0.0),)


def test_the_executor_says_that_the_power_is_due() -> None:
    scene = begun(Scene().server("n3", after="stay-off"))
    scene.store(scene.decide())
    found = scene.fence_slot
    assert found is not None
    scene.local_fences[found.record.nonce] = LocalFence(FenceOutcome.CONFIRMED_OFF, "off")
    record = written(scene.silence("n3").decide(), KEYS.fence("n3"))
    assert record.power_on_due


def test_the_drill_passes_once_the_agent_is_back() -> None:
    scene = off()
    assert result(scene.decide()) is None
    decision = back(scene.at(20.0)).decide()
    found = result(decision)
    assert found is not None
    assert found[0] is DONE
    assert "was powered off by fence level 0 and rejoined after 20 s" in found[1]
    scene.store(decision)
    assert drill(scene).passed


def test_a_server_that_does_not_come_back_fails_at_that_step() -> None:
    scene = off()
    scene.fenced("n3", power_on_tries=1, age=0.0, guid=GUID)
    found = result(scene.at(RETURN_S).silence("n3").decide())
    assert found is not None
    assert found[1].startswith("coming back failed: n3 did not rejoin within 15 min")


def test_a_device_that_cannot_switch_on_fails_at_that_step() -> None:
    scene = off()
    scene.fenced("n3", power_on_tries=MAX_TRIES, age=0.0)
    found = result(scene.decide())
    assert found is not None
    assert found[1].startswith("switching on failed: no fence device could")


def test_who_wants_it_off_meanwhile_has_his_way() -> None:
    scene = off().operation(OperationKind.FENCE, "server/n3", "02", RUNNING)
    scene.tables["fences"]["n3"] = replace(scene.tables["fences"]["n3"], mod_revision=1)
    decision = scene.decide()
    assert decision.after_commit == ()
    assert "an operator asked to fence n3" in (result(decision) or ("", ""))[1]


def test_a_drill_under_way_cannot_be_taken_back() -> None:
    scene = begun().operation(OperationKind.CANCEL, "operation/01", "02")
    found = result(scene.decide(), "02")
    assert found == (
        FAILED,
        "the fence drill of n3 has already begun; it ends by powering n3 on again",
    )
