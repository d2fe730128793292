"""A fenced server is switched on again out of what is stored, a few times, and never against a
person's will."""

from dataclasses import replace
from itertools import pairwise

import pytest

from reconciler.decide.actions import PowerOn
from reconciler.decide.decide import WRITES_PER_DECISION
from reconciler.decide.fencing.execution import execution
from reconciler.decide.fencing.power_on import FIRST_BACKOFF_S, MAX_TRIES, OFF_FOR_S
from reconciler.decide.records import (
    FenceOutcome,
    FenceRecord,
    OperationKind,
    OperationPhase,
)
from reconciler.decide.snapshot import LocalFence, LocalProbe
from tests.support.decide.build import KEYS, Scene, boot, written

FENCED_AT = 1_699_999_990.0
COMMAND = PowerOn("n3", FENCED_AT)


def due(**more: object) -> Scene:
    values = {"power_on_due": True, "at_wall": FENCED_AT, **more}
    return Scene().no_session("n3").silence("n3").fenced("n3", **values)


def later(scene: Scene, seconds: float) -> None:
    own = scene.own_session
    assert own is not None
    scene.now += seconds
    scene.proof_at = scene.now
    scene.own_session = replace(own, valid_until=scene.now + 10.0)


def record(scene: Scene) -> FenceRecord:
    found = scene.snapshot().fences["n3"].record
    assert isinstance(found, FenceRecord)
    return found


def test_the_groups_have_a_head_start() -> None:
    scene = due(age=0.0)
    assert (scene.decide().after_commit, scene.decide().wake_at) == ((), scene.now + OFF_FOR_S)
    assert scene.at(OFF_FOR_S).decide().after_commit == (COMMAND,)


def test_each_try_is_counted_before_it_is_made() -> None:
    scene = due()
    decision = scene.decide()
    assert decision.after_commit == (COMMAND,)
    scene.store(decision)
    assert (record(scene).power_on_due, record(scene).power_on_tries) == (True, 1)
    assert scene.decide().after_commit == ()


def test_a_coordinator_that_died_after_its_write_costs_nothing() -> None:
    def successor(age: float) -> Scene:
        scene = Scene(me="n2").lead("n2").hear("n1").no_session("n3").silence("n3")
        return scene.fenced("n3", power_on_due=True, power_on_tries=1, at_wall=FENCED_AT, age=age)

    early = successor(age=1.0).decide()
    assert early.after_commit == ()
    assert early.wake_at is not None
    assert successor(age=FIRST_BACKOFF_S + 1).decide().after_commit == (COMMAND,)


def test_once_a_device_says_so_it_is_done_for_good() -> None:
    scene = due()
    scene.store(scene.decide())
    scene.local_power_ons["n3"] = FENCED_AT
    decision = scene.decide()
    told = [w.reason.name for w in decision.writes if w.reason and w.key == KEYS.fence("n3")]
    assert told == ["server_powered_on"]
    scene.store(decision)
    later(scene, 1000.0)
    assert scene.decide().after_commit == ()


def test_the_device_of_an_earlier_fence_said_nothing_of_this_one() -> None:
    scene = due()
    scene.local_power_ons["n3"] = FENCED_AT - 60
    assert scene.decide().after_commit == (COMMAND,)


def test_the_tries_have_pauses_and_an_end_that_is_told() -> None:
    scene, times, told = due(), [], []
    for _ in range(1000):
        decision = scene.decide()
        told += [w.reason.name for w in decision.writes if w.reason and w.key == KEYS.fence("n3")]
        times += [scene.now] if COMMAND in decision.after_commit else []
        later(scene.store(decision), 1.0)
    pauses = [b - a for a, b in pairwise(times)]
    assert len(times) == MAX_TRIES
    assert pauses == sorted(pauses)
    assert pauses[0] >= FIRST_BACKOFF_S
    assert told == ["server_stays_off"]
    assert not record(scene).power_on_due


@pytest.mark.parametrize("how", ["session", "heartbeat"])
def test_a_server_that_is_back_by_itself_is_left_alone(how: str) -> None:
    scene = due()
    if how == "session":
        scene.session("n3", boot("n3", 2))
    scene.hear("n3", boot_id=boot("n3", 2))
    decision = scene.decide()
    assert decision.after_commit == ()
    assert not record(scene.store(decision)).power_on_due


def test_a_heartbeat_of_the_fenced_boot_is_no_return() -> None:
    assert due().hear("n3").decide().after_commit == (COMMAND,)


@pytest.mark.parametrize("after", ["on", "stay-off"])
def test_what_an_operator_had_fenced_is_left_off(after: str) -> None:
    scene = Scene().server("n3", after=after).silence("n3").own("n3")
    scene.slot("n3", reason="asked by an operator")
    scene.local_fences["intent"] = LocalFence(FenceOutcome.CONFIRMED_OFF, "it said so", "guid-n3")
    scene.store(scene.decide())
    assert not record(scene).power_on_due
    assert scene.decide().after_commit == ()


def test_an_operator_who_asks_for_a_fence_or_for_stay_off_meanwhile_is_obeyed() -> None:
    asked = due().operation(OperationKind.FENCE, "server/n3", phase=OperationPhase.RUNNING)
    for scene in (asked, due().server("n3", after="stay-off"), due().server("n3", levels=0)):
        decision = scene.decide()
        assert decision.after_commit == ()
        assert not written(decision, KEYS.fence("n3")).power_on_due


def test_nobody_but_the_coordinator_switches_on() -> None:
    scene = due()
    scene.me = "n2"
    scene.hear("n1")
    assert scene.decide().after_commit == ()


def test_a_full_decision_leaves_the_rest_for_the_next_one() -> None:
    scene = Scene(servers=("n1", "n2", "n3", "n4"))
    for name in ("n3", "n4"):
        scene.silence(name).fenced(name, power_on_due=True)
    for number in range(WRITES_PER_DECISION - 1):
        scene.group(f"g{number:02d}")
    switched: list[str] = []
    for _ in range(3):
        decision = scene.decide()
        assert len(decision.writes) <= WRITES_PER_DECISION
        switched += [e.server for e in decision.after_commit if isinstance(e, PowerOn)]
        scene.store(decision)
    assert sorted(switched) == ["n3", "n4"]


def requested(scene: Scene) -> Scene:
    return scene.operation(OperationKind.FENCE, "server/n3", phase=OperationPhase.RUNNING)


def asked_while_booting(tries=1) -> Scene:
    return requested(due(power_on_tries=tries))


def phase(scene: Scene) -> OperationPhase:
    (stored,) = scene.snapshot().operations.values()
    return stored.record.phase


@pytest.mark.parametrize("other", [None, "n2"])
def test_the_proof_from_before_a_power_on_does_not_answer_a_new_request(other) -> None:
    scene = asked_while_booting()
    if other:
        scene.silence(other).slot(other)
    for _ in range(3):
        scene.store(scene.decide())
    assert (record(scene).power_on_due, phase(scene)) == (False, OperationPhase.RUNNING)


@pytest.mark.parametrize(
    ("outcome", "expected"),
    [
        (FenceOutcome.CONFIRMED_OFF, OperationPhase.DONE),
        (FenceOutcome.FAILED, OperationPhase.FAILED),
    ],
)
@pytest.mark.parametrize("tries", [0, 1])
def test_a_request_to_fence_a_booting_server_gets_the_devices_answer(outcome, expected, tries):
    scene = asked_while_booting(tries).no_session("n2")
    for _ in range(8):
        scene.store(scene.decide())
        scene.local_fences[scene.fence_slot.record.nonce] = LocalFence(outcome, "new")
    assert (record(scene).detail, phase(scene)) == ("new", expected)


def test_a_request_to_fence_a_booting_server_tries_each_level() -> None:
    scene = asked_while_booting().server("n3", levels=2).no_session("n2")
    for _ in range(10):
        intent = scene.store(scene.decide()).fence_slot.record
        outcome = FenceOutcome.CONFIRMED_OFF if intent.level else FenceOutcome.FAILED
        scene.local_fences = {} if intent.closed else {intent.nonce: LocalFence(outcome, "")}
    assert (record(scene).level, phase(scene)) == (1, OperationPhase.DONE)


def test_a_late_success_replaces_a_confirmation_and_powers_nothing_on() -> None:
    """A group may accept only the device's proof."""
    scene = Scene().own("n3").silence("n3").no_session("n3").slot("n3")
    scene.fenced("n3", FenceOutcome.CONFIRMED_BY_PERSON)
    scene.local_fences["intent"] = LocalFence(FenceOutcome.CONFIRMED_OFF, "")
    found = record(scene.store(scene.decide()))
    assert (found.outcome, found.power_on_due) == (FenceOutcome.CONFIRMED_OFF, False)


def test_a_new_request_does_not_inherit_the_failures_of_an_old_one() -> None:
    scene = Scene().no_session("n3").silence("n3")
    scene.fenced("n3", FenceOutcome.FAILED, covers=(), attempt=8, age=0.0)
    assert written(requested(scene).decide(), KEYS.fence_slot).attempt == 1


def test_a_request_during_an_automatic_fence_keeps_the_server_off() -> None:
    scene = requested(Scene().own("n3").silence("n3").no_session("n3").slot("n3"))
    scene.local_fences["intent"] = LocalFence(FenceOutcome.CONFIRMED_OFF, "")
    assert not record(scene.store(scene.decide())).power_on_due


def test_a_confirmation_stored_together_with_an_attempt_survives_its_failure() -> None:
    scene = requested(Scene().own("n3").silence("n3").no_session("n3")).members_answer("n1", "n2")
    scene.operation(OperationKind.CONFIRM_FENCE, "server/n3", "02", boot_id=boot("n3"))
    scene.local_probes["02"] = LocalProbe()
    scene.store(scene.decide())
    assert written(scene.decide(), KEYS.operation("01")).phase is OperationPhase.DONE
    scene.local_fences[scene.fence_slot.record.nonce] = LocalFence(FenceOutcome.FAILED, "")
    assert record(scene.store(scene.decide())).outcome is FenceOutcome.CONFIRMED_BY_PERSON


def test_a_new_proof_answers_the_request_before_its_attempt_ends() -> None:
    scene = requested(Scene())
    scene.store(scene.decide()).silence("n3").fenced("n3")
    assert phase(scene.store(scene.decide())) is OperationPhase.DONE


def test_a_proof_that_arrives_during_a_failing_attempt_answers_the_request() -> None:
    scene = requested(Scene())
    scene.store(scene.decide()).silence("n3").fenced("n3")
    scene.local_fences[scene.fence_slot.record.nonce] = LocalFence(FenceOutcome.FAILED, "")
    scene.store(replace(scene.decide(), writes=execution(scene.snapshot(), KEYS)[0]))
    assert phase(scene.store(scene.decide())) is OperationPhase.DONE


def test_an_attempt_closed_without_a_result_does_not_revive_the_old_proof() -> None:
    scene = asked_while_booting()
    scene.store(scene.decide()).slot("n3", closed=True)
    assert phase(scene.store(scene.decide())) is OperationPhase.RUNNING
