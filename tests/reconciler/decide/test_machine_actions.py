"""Final actions on a server: once, within their limits, and not instead of what safety demands."""

from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.actions import ActOnMachine, ForgetMachineActions, ResetSelf
from reconciler.decide.decide import decide_locally
from reconciler.decide.local.machine_actions import (
    limit_reached,
    machine_obstacle,
    plan_machine,
    shares_drain,
)
from reconciler.decide.records import OperationKind, OperationPhase, Phase, Proof, Verdict
from reconciler.decide.records.maintenance import Pause, pause_name, pause_words
from reconciler.decide.snapshot import PastAction, Snapshot
from tests.support.decide.build import WALL, Scene, boot


def failed_often(final_action: str = "reboot-server", **more: Any) -> Scene:
    """Group web gave up: three times failed, the last time here."""
    scene = Scene("n1").group("web", finalAction=final_action).own(None, epoch=3)
    scene.own(
        None, epoch=3, proof=Proof.RELEASED, cause="failed 3 times, most recently on n1: it broke"
    )
    scene.release("n1", epoch=3, cause="failed: it broke")
    for _ in range(3):
        scene.failed("n1", epoch=3)
    return scene


def taken(snapshot: Snapshot, *ages: float, key: str = "") -> Snapshot:
    past = tuple(PastAction("reboot", "it broke", snapshot.wall - age, key) for age in ages)
    return replace(snapshot, machine_actions=past)


def action(snapshot: Snapshot) -> ActOnMachine | None:
    found = [e for e in plan_machine(snapshot) if isinstance(e, ActOnMachine)]
    return found[0] if found else None


@pytest.mark.parametrize(
    ("wished", "done"), [("reboot-server", "reboot"), ("power-off-server", "shutdown")]
)
def test_the_server_where_a_group_gave_up_acts_on_itself(wished: str, done: str) -> None:
    found = action(failed_often(wished).snapshot())
    assert found is not None
    assert (found.action, found.key, found.obstacle) == (done, "web/3", "")
    assert "failed 3 times" in found.reason


@pytest.mark.parametrize("wished", ["none", "stop-group"])
def test_other_final_actions_leave_the_server_alone(wished: str) -> None:
    assert action(failed_often(wished).snapshot()) is None


def test_maintenance_mode_of_the_group_that_gave_up_keeps_the_server() -> None:
    scene, pause = failed_often(), Pause(target="group/web", for_s=600, until_wall=WALL + 600)
    scene.put("pauses", pause_name(pause.target), pause)
    found = action(scene.snapshot())
    assert (found.group, found.obstacle) == ("web", pause_words(pause))


def test_it_is_done_once_for_an_epoch() -> None:
    snapshot = failed_often().snapshot()
    assert action(taken(snapshot, 5.0, key="web/3")) is None
    assert action(taken(snapshot, 5.0, key="web/2")) is not None
    assert action(replace(snapshot, boot_id="another-boot")) is None, "after the reboot"


def test_the_server_where_it_did_not_fail_last_does_nothing() -> None:
    scene = failed_often()
    scene.release("n2", epoch=3, cause="failed: it broke")
    assert action(scene.snapshot()) is None


def test_a_cleared_group_is_no_reason_any_more() -> None:
    scene = failed_often()
    scene.put("verdicts", "web", Verdict(group="web", phase=Phase.FAILED))
    assert action(scene.snapshot()) is None


def test_the_last_healthy_server_stays() -> None:
    scene = failed_often().no_session("n2").no_session("n3")
    found = action(scene.snapshot())
    assert found is not None
    assert found.obstacle == "this is the last healthy server"


def test_a_majority_must_be_left() -> None:
    assert "no majority" in machine_obstacle(failed_often().no_session("n3").snapshot())
    assert machine_obstacle(failed_often().snapshot()) == ""


def test_without_the_store_no_final_action_is_taken() -> None:
    snapshot = replace(failed_often().snapshot(), own_session=None)
    assert "needs a valid store session" in machine_obstacle(snapshot)


def test_the_limit_counts_within_its_window() -> None:
    scene = failed_often()
    scene.cluster["rebootLimit"] = {"max": 2, "window": "10m"}
    snapshot = scene.snapshot()
    assert limit_reached(taken(snapshot, 10.0, 700.0)) == ""
    told = limit_reached(taken(snapshot, 10.0, 500.0))
    assert told == "the reboot limit is reached (2 in 10m): clusterctl clear server/n1"
    assert machine_obstacle(taken(snapshot, 10.0, 500.0)) == told


def test_clearing_forgets_what_was_before_it() -> None:
    scene = Scene("n1").operation(
        OperationKind.CLEAR, "server/n1", phase=OperationPhase.DONE, finished_wall=1000.0
    )
    snapshot = replace(
        scene.snapshot(),
        machine_actions=(PastAction("reboot", "", 999.0), PastAction("crash", "", 1001.0)),
    )
    assert plan_machine(snapshot) == (ForgetMachineActions(1000.0),)
    assert plan_machine(replace(snapshot, machine_actions=snapshot.machine_actions[1:])) == ()


@pytest.mark.parametrize("ahead", ["created_wall", "finished_wall"])
def test_a_clear_that_is_stamped_with_a_time_to_come_does_not_end_the_count(ahead: str) -> None:
    stamps = {"finished_wall": WALL - 60, ahead: WALL + 7200}
    scene = Scene("n1").operation(
        OperationKind.CLEAR, "server/n1", phase=OperationPhase.DONE, **stamps
    )
    assert plan_machine(taken(scene.snapshot(), 10.0)) == ()


def test_an_operators_clear_ends_and_an_unknown_server_is_named() -> None:
    scene = Scene("n1").lead("n1").operation(OperationKind.CLEAR, "server/n2", id="01")
    scene.operation(OperationKind.CLEAR, "server/n9", id="02")
    ended = {w.record.id: w.record for w in scene.decide().writes if hasattr(w.record, "result")}
    assert ended["01"].phase is OperationPhase.DONE
    assert ended["02"].result == "there is no server n9"


def test_what_cannot_be_stopped_resets_a_server_without_proof_beyond_every_limit() -> None:
    scene = Scene("n1").own("n1", releasing=True).no_session("n2").no_session("n3")
    scene.local("web", Phase.STOPPING, stuck="it does not go")
    scene.silence("n2").silence("n3").at(100)
    scene.proof_at -= 100
    snapshot = taken(scene.snapshot(), *[1.0] * 20)
    effects = scene.decide().effects
    assert limit_reached(snapshot)
    assert any(isinstance(effect, ResetSelf) for effect in effects)


@pytest.mark.parametrize(
    ("proof", "policy", "proof_age_s", "resets"),
    [
        ("fenced", "keep", 0, False),
        ("fenced", "keep", 100, False),
        ("fenced", "stop", 0, False),
        ("fenced", "stop", 100, True),
        ("none", "keep", 0, True),
    ],
)
def test_the_limits_of_resets_without_a_session(proof, policy, proof_age_s, resets) -> None:
    scene = Scene("n1").group("web", proofs=["released", proof])
    scene.own("n1", releasing=True, resets=(WALL - 60,), on_store_loss=policy)
    scene.local("web", Phase.STOPPING, stuck="it does not go")
    scene.proof_at -= proof_age_s
    effects = decide_locally(replace(scene.snapshot(), own_session=None)).effects
    assert any(isinstance(effect, ResetSelf) for effect in effects) is resets


@pytest.mark.parametrize("is_fenced", [False, True])
def test_a_restarted_agent_keeps_maintenance_mode_unless_it_is_fenced(is_fenced: bool) -> None:
    scene = Scene("n1").group("web").own("n1", releasing=True)
    scene.put("pauses", "cluster", Pause(target="cluster", for_s=600, until_wall=WALL + 600))
    scene.local("web", Phase.STOPPING, stuck="it does not go")
    scene.local("other", Phase.STOPPING)  # a fenced server would also reset after its last stop
    snapshot = (scene.fenced("n1") if is_fenced else scene).snapshot()
    effects = decide_locally(replace(snapshot, own_session=None)).effects
    assert any(isinstance(effect, ResetSelf) for effect in effects) is is_fenced


def test_an_undrain_that_ends_late_hides_no_shutdown() -> None:
    scene = Scene("n1")
    scene.operation(OperationKind.DRAIN, "server/n1", "02", boot_id=boot("n1"))
    scene.operation(OperationKind.UNDRAIN, "server/n1", "01", phase=OperationPhase.DONE)
    assert shares_drain(scene.snapshot())


def test_a_coordinator_without_a_known_session_may_be_an_old_one() -> None:
    scene = Scene("n1").cordon("n1")
    sessions = {
        name: replace(one, record=one.record.model_copy(update={"features": ("adoption",)}))
        for name, one in scene.snapshot().sessions.items()
    }
    assert not shares_drain(replace(scene.snapshot(), sessions=sessions))
    assert shares_drain(replace(scene.snapshot(), sessions={}))


def _powers_off(snapshot: Snapshot) -> bool:
    effects = decide_locally(snapshot).effects
    (order,) = (effect for effect in effects if isinstance(effect, ResetSelf))
    return order.power_off


def test_a_failed_stop_resets_instead_of_powering_off_if_others_rely_on_a_deadline() -> None:
    def leaving() -> Scene:
        scene = Scene("n1").own("n1", releasing=True)
        return scene.local("web", Phase.STOPPING, stuck="busy", stop_actions=("power-off-server",))

    plain = leaving().snapshot()
    assert _powers_off(plain)
    assert not _powers_off(replace(plain, own_session=None))
    assert not _powers_off(replace(plain, peers=replace(plain.peers, mailbox_read_at=plain.now)))
    assert not _powers_off(leaving().group("db", proofs=["none"]).own("n1", "db").snapshot())
    timed = leaving().group("db", proofs=["released", "expired"], onStoreLoss="stop")
    assert not _powers_off(timed.own("n1", "db", watchdog_s=3.0).snapshot())


@pytest.mark.parametrize("was_drained", [False, True])
def test_a_withdrawn_evacuation_leaves_only_an_operators_drain(was_drained: bool) -> None:
    scene = Scene().cordon("n2") if was_drained else Scene()
    for number, kind in (("01", OperationKind.DRAIN), ("02", OperationKind.UNDRAIN)):
        scene.operation(kind, "server/n2", number, boot_id=boot("n2"))
    scene.settle()
    cordons = [one.record.ending_boot for one in scene.snapshot().cordons.values()]
    assert cordons == ([""] if was_drained else [])
