"""What a fence device says, and whether its command may leave: judged by what else is known."""

from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.actions import AskMembers
from reconciler.decide.fencing.attempts import is_tried
from reconciler.decide.fencing.execution import (
    ask_member_for_s,
    judge_power_off,
    not_wanted,
    without_moved,
)
from reconciler.decide.hearing import PathView, PeersView, PeerView
from reconciler.decide.records import FenceOutcome, FenceReason, FenceRecord, OperationKind, Proof
from reconciler.decide.snapshot import LocalProbe, Stored, StoreMember
from tests.support.decide.build import KEYS, Scene, boot

CONFIRMED_AT = 500.0


@pytest.mark.parametrize(
    ("seen", "reason", "wanted"),
    [
        ({"silent": True, "suspect": True}, FenceReason.SILENT, True),
        ({"silent": False, "suspect": True}, FenceReason.SILENT, True),
        ({"silent": False, "suspect": False}, FenceReason.SILENT, False),
        ({"silent": False, "suspect": False}, FenceReason.ASKED, True),
        ({"silent": True, "suspect": True, "pulse_alive": False}, FenceReason.SILENT, False),
        ({"silent": True, "suspect": True, "paused": True}, FenceReason.SILENT, False),
    ],
)
def test_right_before_the_command_the_silence_is_looked_at_again(
    seen: dict[str, Any], reason: str, wanted: bool
) -> None:
    slot = Scene().slot("n3").fence_slot
    assert slot is not None
    peer = PeerView("n3", {}, None, seen["suspect"], seen["silent"])
    alive, paused = seen.get("pulse_alive", True), seen.get("paused", False)
    view = PeersView(taken_at=0.0, peers={"n3": peer}, pulse_alive=alive, paused=paused)
    text = not_wanted(slot.record.model_copy(update={"reason": reason}), view)
    assert (text is None) is wanted


def judge(**changes: Any) -> tuple[FenceOutcome, str]:
    """n3 read on before and off after, on the right device, and nothing of it is heard."""
    heard_at = changes.pop("heard_at", CONFIRMED_AT - 5)
    silent = changes.pop("silent", True)
    peer = PeerView("n3", {"private": PathView(heard_at, 9)}, heard_at, silent, silent)
    values: dict[str, Any] = {
        "before_on": True,
        "after_off": True,
        "guid": "AA-BB",
        "expected_guid": "aabb",
        "identified": True,
        "peers": PeersView(taken_at=CONFIRMED_AT, peers={"n3": peer}, pulse_alive=True),
        "victim": "n3",
        "confirmed_at": CONFIRMED_AT,
        "answered": {},
        "member_answers": False,
    }
    return judge_power_off(**(values | changes))


@pytest.mark.parametrize(
    ("report", "outcome"),
    [
        ({}, FenceOutcome.CONFIRMED_OFF),
        ({"guid": None}, FenceOutcome.FAILED),
        ({"guid": None, "expected_guid": None}, FenceOutcome.CONFIRMED_OFF),
        ({"silent": False}, FenceOutcome.CONTRADICTED),
        ({"peers": PeersView(taken_at=0.0, pulse_alive=True)}, FenceOutcome.FAILED),
        ({"peers": PeersView(taken_at=0.0)}, FenceOutcome.FAILED),
        ({"expected_guid": None}, FenceOutcome.CONFIRMED_OFF),
        ({"after_off": False}, FenceOutcome.FAILED),
        ({"guid": "CC-DD"}, FenceOutcome.FAILED),
        ({"heard_at": CONFIRMED_AT + 0.01}, FenceOutcome.CONTRADICTED),
        ({"answered": {"10.0.0.100": "02:00:00:00:00:03"}}, FenceOutcome.CONTRADICTED),
        ({"member_answers": True}, FenceOutcome.CONTRADICTED),
        ({"before_on": False}, FenceOutcome.CONFIRMED_OFF),
        ({"before_on": False, "guid": None}, FenceOutcome.FAILED),
        ({"before_on": False, "expected_guid": None}, FenceOutcome.CONFIRMED_OFF),
        ({"before_on": False, "guid": "CC-DD"}, FenceOutcome.FAILED),
        ({"before_on": False, "identified": False}, FenceOutcome.FAILED),
        ({"before_on": False, "silent": False}, FenceOutcome.CONTRADICTED),
        ({"before_on": False, "answered": {"a": "m"}}, FenceOutcome.CONTRADICTED),
        ({"before_on": False, "peers": PeersView(taken_at=0.0)}, FenceOutcome.FAILED),
    ],
)
def test_what_a_report_is_worth(report: dict[str, Any], outcome: FenceOutcome) -> None:
    assert judge(**report)[0] is outcome


def test_a_lying_bmc_is_named_with_what_contradicts_it() -> None:
    assert (
        judge(heard_at=CONFIRMED_AT + 1)[1]
        == "the device reports power off, but n3 still sends heartbeats"
    )
    answered = {"10.0.0.100": "02:00:00:00:00:03"}
    assert "10.0.0.100 still answers from MAC 02:00:00:00:00:03" in judge(answered=answered)[1]


@pytest.mark.parametrize(
    ("answered_at", "attempt", "seconds"),
    [
        ({"n1": 1.0, "n3": None}, 1, 0.0),
        ({"n1": 1.0}, 1, 0.0),
        ({"n1": 1.0, "n3": 1.0}, 1, 0.15),
        ({}, 1, 0.15),
        ({"n1": 0.0, "n3": None}, 1, 0.15),
        ({"n1": 1.0, "n3": None}, 2, 0.6),
    ],
)
def test_the_victims_member_is_asked_unless_it_is_known_to_be_gone(
    answered_at: dict[str, float | None], attempt: int, seconds: float
) -> None:
    snapshot = Scene().slot("n3").snapshot()
    assert snapshot.fence_slot is not None
    intent = snapshot.fence_slot.record.model_copy(update={"attempt": attempt})
    members = [StoreMember(*each) for each in answered_at.items()]
    assert ask_member_for_s(snapshot.specs, intent, members, 1.1) == seconds


@pytest.mark.parametrize(
    ("answers", "is_at_server", "confirmed"),
    [(True, True, False), (False, True, True), (True, False, True)],
)
def test_nobody_confirms_a_server_off_whose_own_member_answers(
    answers: bool, is_at_server: bool, confirmed: bool
) -> None:
    scene = Scene().own("n3").no_session("n3").silence("n3")
    scene.operation(OperationKind.CONFIRM_FENCE, "server/n3", boot_id=boot("n3"))
    scene.local_probes["01"] = LocalProbe()
    scene.members = (StoreMember("n3", scene.now if answers else None, False, is_at_server),)
    assert any(write.key == KEYS.fence("n3") for write in scene.decide().writes) is confirmed


@pytest.mark.parametrize(("age_s", "asks"), [(0.2, True), (0.0, False)])
def test_an_answer_from_before_the_suspicion_is_asked_for_again(age_s: float, asks: bool) -> None:
    scene = Scene().own("n3").suspect("n3", missed=3)
    scene.members = tuple(StoreMember(name, scene.now - age_s) for name in ("n1", "n2", "n3"))
    assert (AskMembers() in scene.decide().effects) is asks


@pytest.mark.parametrize(
    ("ended_boots", "heard_boot", "outcome"),
    [
        (("old",), "new", FenceOutcome.CONFIRMED_OFF),
        (("old",), "old", FenceOutcome.CONTRADICTED),
        (("old", "older"), "older", FenceOutcome.CONTRADICTED),
        (("old",), None, FenceOutcome.CONTRADICTED),
        ((), "new", FenceOutcome.CONTRADICTED),
    ],
)
def test_only_a_poison_pill_is_not_contradicted_by_the_next_boot(
    ended_boots: tuple[str, ...], heard_boot: str | None, outcome: FenceOutcome
) -> None:
    peer = PeerView("n3", {}, CONFIRMED_AT + 0.01, False, False, boot_id=heard_boot)
    peers = PeersView(taken_at=CONFIRMED_AT, peers={"n3": peer}, pulse_alive=True)
    assert judge(peers=peers, ended_boots=ended_boots)[0] is outcome


@pytest.mark.parametrize(
    ("since", "fence_at", "tried"), [(5, 9, True), (9, 9, False), (5, 12, False)]
)
def test_a_request_does_not_fence_the_boot_that_followed_its_poison_pill(
    since: int, fence_at: int, tried: bool
) -> None:
    snapshot = Scene().slot("n3").snapshot()
    closed = snapshot.fence_slot.record.model_copy(update={"closed": True, "covers": ("old",)})
    record = FenceRecord(
        server="n3", covers=("old",), outcome=FenceOutcome.CONFIRMED_OFF, executor="n1"
    )
    fences = {"n3": Stored(record, fence_at, 0.0)}
    snapshot = replace(snapshot, fence_slot=Stored(closed, 9, 0.0), fences=fences)
    assert is_tried(snapshot, "n3", since) is tried


@pytest.mark.parametrize(
    ("owner", "previous", "proof", "counts"),
    [
        ("n2", "n3", Proof.EXPIRED, False),
        ("n2", "n3", Proof.RELEASED, False),
        ("n2", "n3", Proof.NONE, True),
        ("n2", "n1", Proof.RELEASED, True),
        ("n1", "n3", Proof.EXPIRED, True),
        ("n3", "n3", Proof.RELEASED, True),
        (None, "n3", Proof.RELEASED, True),
    ],
)
def test_an_answer_is_ignored_only_after_a_proven_move_to_a_third_server(
    owner, previous, proof, counts
) -> None:
    scene = Scene().own(owner, previous_owner=previous, proof=proof)
    scene.resource("ip", address="10.0.0.100")
    moved, other = {"10.0.0.100": "mac"}, {"10.0.0.101": "mac"}
    found = without_moved(scene.snapshot(), "n3", moved | other)
    assert found == (moved | other if counts else other)


def test_an_answer_counts_while_the_victim_owns_another_group_with_that_address() -> None:
    scene = Scene().own("n2", previous_owner="n3", proof=Proof.EXPIRED)
    scene.resource("ip", address="10.0.0.100")
    scene.group("db").own("n3", "db").resource("same", group="db", address="10.0.0.100")
    assert without_moved(scene.snapshot(), "n3", {"10.0.0.100": "mac"}) == {"10.0.0.100": "mac"}
