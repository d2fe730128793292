"""A server of a pair goes down only after the other one has the spare vote."""

import json

import pytest

from reconciler.decide.fencing.drills import device_digest
from reconciler.decide.fencing.execution import abandoned, execution, needless
from reconciler.decide.local.machine_actions import IN_ORDER, MachineAction, machine_obstacle
from reconciler.decide.maintenance.rolling import doubts_before
from reconciler.decide.pair.from_store import orders_of, records_of
from reconciler.decide.records import Drill
from reconciler.decide.records.maintenance import CLUSTER, Procedure, ProcedureKind, ProcedureStep
from reconciler.decide.records.table import SINGLES
from reconciler.decide.servers.handover import Handover, awaits_handover, handover
from reconciler.decide.servers.spare_vote import must_yield
from tests.support.decide.build import KEYS, Scene, boot, intent
from tests.support.decide.pair_scene import SERVERS, SPARE, PairScene

NO_VOTE = "the store would lose its quorum: n1 does not have the spare vote"


@pytest.mark.parametrize(
    ("scene", "expected"),
    [
        (PairScene(), Handover.PENDING),
        (PairScene().vote("n2", holds="h"), Handover.PENDING),
        (PairScene().holds("n2"), Handover.DONE),
        (PairScene().vote("n2", awake=True, boot_id="earlier"), Handover.PENDING),
        (PairScene().vote("n2", awake=True, member="earlier"), Handover.PENDING),
        (PairScene().holds("n1"), Handover.PENDING),
        (PairScene().holds("n1").no_session("n2"), Handover.LAST),
        (PairScene().leaves("n2"), Handover.PENDING),
        (PairScene().leaves("n2").holds("n1"), Handover.LAST),
        (PairScene().leaves("n2").holds("n2"), Handover.DONE),
        (PairScene().cordon("n2", last_boot="earlier").holds("n1"), Handover.PENDING),
        (PairScene().vote("n2", spare_problem="no unit"), Handover.UNABLE),
        (PairScene().vote("n2", awake=True, fork="both took it"), Handover.UNABLE),
    ],
)
def test_the_handover_from_n1(scene: PairScene, expected: Handover) -> None:
    votes, sessions, cordons = (
        {name: stored.record for name, stored in scene.leaves("n1").tables[area].items()}
        for area in ("pair", "sessions", "cordons")
    )
    assert handover("n1", SPARE, votes, sessions, cordons) is expected
    assert awaits_handover(scene.snapshot()) is (expected is Handover.PENDING)


def test_other_clusters_hand_over_nothing() -> None:
    assert not awaits_handover(Scene().snapshot())
    assert handover("witness", SPARE, {}, {}, {}) is Handover.NO_PAIR


def test_an_awake_spare_counts_only_once_the_drain_keeps_it_awake() -> None:
    assert awaits_handover(PairScene().holds("n2").snapshot())


def test_the_server_whose_member_restarts_yields() -> None:
    snapshot = PairScene(restarting="n2").snapshot()
    assert [must_yield(snapshot, name) for name in SERVERS] == [False, True]
    records = records_of(snapshot, KEYS)
    assert records is not None
    assert (records.peer_must_yield, records.busy) == (True, True)


def test_the_turn_to_restart_of_an_earlier_release_is_read() -> None:
    value = json.dumps({"server": "n2", "nonce": "1f"}).encode()
    assert SINGLES[KEYS.parse(KEYS.member_restart)[1]].from_bytes(value).server == "n2"


def procedure(kind: ProcedureKind, step: ProcedureStep, scene: Scene) -> Procedure:
    given = {"servers": ("n2",), "server": "n2", "boots": {"n2": boot("n2")}, "reboot": True}
    return Procedure(id="1", kind=kind, step=step, step_wall=scene.wall, **given)


@pytest.mark.parametrize(
    ("scene", "doubts"),
    [
        (PairScene(), []),
        (PairScene().holds("n1"), []),
        (PairScene().holds("n2"), [NO_VOTE]),
        (PairScene().vote("n1", spare_problem="no unit"), [NO_VOTE]),
    ],
)
def test_a_reboot_begins_only_if_the_other_can_take_the_vote(
    scene: PairScene, doubts: list[str]
) -> None:
    reboot = procedure(ProcedureKind.SERVER_REBOOT, ProcedureStep.CHECK, scene)
    assert list(doubts_before(scene.snapshot(), reboot, "n2")) == doubts


@pytest.mark.parametrize(
    ("step", "then"),
    [(ProcedureStep.DRAIN, ProcedureStep.COMMAND), (ProcedureStep.QUORUM, ProcedureStep.POWER)],
)
def test_an_update_waits_for_the_spare(step: ProcedureStep, then: ProcedureStep) -> None:
    scene = PairScene().own("n1").cordon("n2", last_boot=boot("n2"))
    scene.put("procedures", CLUSTER, procedure(ProcedureKind.UPDATE, step, scene)).settle()
    waiting = scene.tables["procedures"][CLUSTER].record
    assert (waiting.step, waiting.reason) == (step, NO_VOTE)
    scene.holds("n1").settle()
    assert scene.tables["procedures"][CLUSTER].record.step is then


@pytest.mark.parametrize(("me", "gone"), [SERVERS, SERVERS[::-1]])
def test_in_a_shutdown_of_the_cluster_neither_fences_the_other(me: str, gone: str) -> None:
    scene = PairScene(me).lead(me).leaves("n1").leaves("n2").holds("n1").silence(gone, since=30)
    scene.members_answer(me).challenge(gone, age=2.0)
    records = records_of(scene.snapshot(), KEYS)
    assert records is not None
    assert orders_of(scene.snapshot(), records).leaving
    assert intent(scene.decide()) is None


@pytest.mark.parametrize("action", MachineAction)
def test_a_final_action_without_a_handover_needs_a_drilled_device(action: MachineAction) -> None:
    scene = PairScene()
    undrilled = "n2 would lose the store, because no fence device of n1 has passed a drill"
    assert machine_obstacle(scene.snapshot(), action) == ("" if action in IN_ORDER else undrilled)
    proven = (device_digest(scene.servers["n1"].spec.fencing.levels[0]),)
    scene.put("drills", "n1", Drill(server="n1", operation="1", boot_id="b", proven=proven))
    assert machine_obstacle(scene.snapshot(), action) == ""
    assert machine_obstacle(PairScene().holds("n2").snapshot(), action) == ""
    assert "no majority" in machine_obstacle(scene.holds("n1").snapshot(), action)


def test_a_request_to_fence_fails_if_the_holder_stores_its_proof_first() -> None:
    decision = PairScene().holds("n1").own("n2").silence("n2").challenge("n2").decide()
    (write,) = [each for each in decision.writes if each.key == KEYS.fence_slot]
    assert (KEYS.fence("n2"), 0) in write.depends


def test_a_fence_is_called_off_if_the_holder_stores_its_proof_afterwards() -> None:
    """The server may be booting again by then."""
    scene = PairScene().holds("n1").own("n2").silence("n2").slot("n2")
    request = scene.snapshot().fence_slot.record
    assert needless(scene.snapshot(), request) == ""
    assert "fenced meanwhile" in needless(scene.fenced("n2").snapshot(), request)


def test_a_fence_is_cancelled_once_its_executor_has_yielded() -> None:
    scene = PairScene().own("n2").silence("n2").slot("n2")
    request = scene.snapshot().fence_slot.record
    assert needless(scene.snapshot(), request) == ""
    assert NO_VOTE in needless(scene.vote("n1", armed=False).snapshot(), request)


def test_the_fence_of_a_silent_server_waits_for_no_handover() -> None:
    scene = PairScene().own("n2").leaves("n2").silence("n2").slot("n2")
    _, (effect,) = execution(scene.snapshot(), KEYS)
    assert effect.intent.victim == "n2"


@pytest.mark.parametrize(("closed", "executor"), [(False, "n1"), (True, "")])
def test_only_an_open_fence_has_an_executor(closed: bool, executor: str) -> None:
    assert records_of(PairScene().slot("n2", closed=closed).snapshot(), KEYS).executor == executor


def test_a_fence_that_expires_without_the_spare_names_it() -> None:
    scene = PairScene().leaves("n2").slot("n2", age=60.0)
    result, _ = abandoned(scene.snapshot(), KEYS)
    assert NO_VOTE in result.record.detail
    result, _ = abandoned(scene.holds("n1").snapshot(), KEYS)
    assert NO_VOTE not in result.record.detail
