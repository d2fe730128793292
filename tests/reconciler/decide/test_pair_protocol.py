"""`decide_pair`, rule by rule. The view is that of n1, whose ticket is t1; that of n2 is t2."""

from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.hearing import PeersView, PeerView
from reconciler.decide.pair import history, shot
from reconciler.decide.pair.condition import condition
from reconciler.decide.pair.files import Condition, Fork, Holder, Memory, Orders, Tickets
from reconciler.decide.pair.protocol import decide_pair
from reconciler.decide.pair.steps import (
    Retire,
    SaveFork,
    SaveHolder,
    SaveMemory,
    Shoot,
    Sleep,
    Take,
    Wake,
)
from reconciler.decide.pair.view import (
    Attempts,
    Findings,
    Histories,
    Member,
    PeerOff,
    Records,
    SpareState,
    View,
)
from reconciler.decide.pair.word import Word, decode
from reconciler.decide.records import FenceOutcome, FenceRecord
from reconciler.decide.records.pair import Vote
from reconciler.decide.snapshot import Stored
from specs.cluster import PROFILES

NOW = 100.0
ORDERS = Orders(member="m", cluster={}, servers=(), levels=(0,))
HOLDER = Holder(id="h", member="m", ended="t0", recorded=True)
FENCE = FenceRecord(server="n2", covers=("b2",), outcome=FenceOutcome.CONFIRMED_OFF, executor="n1")
HOLDING_VOTE = Vote(server="n2", boot_id="b2", member="m", ticket="t2", holds="h")
NO_PEER = Findings(members_at=NOW, peer=Member.ABSENT, reaches_targets=True)


def memory(**changes: Any) -> Memory:
    armed = Memory(boot_id="b1", member="m", peer="n2", ticket="t1", armed=True, compared="boot")
    vouched = {"vouched": "t2", "vouched_revision": 5, "peer_boot": "b2"}
    return armed.model_copy(update=vouched | changes)


def records(holds: str = "", revision: int = 9, **changes: Any) -> Records:
    own = Vote(server="n1", boot_id="b1", member="m", holds=holds)
    other = Vote(server="n2", boot_id="b2", member="m", ticket="t2", vouches_for="t1")
    return Records(
        "m", "n2", Stored(own, 8, NOW), Stored(other.model_copy(update=changes), revision, NOW)
    )


def heard(store: str = "quorum", **changes: Any) -> PeersView:
    word = replace(Word("m", "t2", vouched="t1", able=True), **changes).encode()
    peer = PeerView("n2", {}, NOW, False, False, store=store, agent_alive=True, pair=word)
    return PeersView(NOW, {"n2": peer}, pulse_alive=True)


def silent(for_s: float = 5.0, **changes: Any) -> PeersView:
    peer = PeerView("n2", {}, NOW - for_s, True, True)
    return replace(PeersView(NOW, {"n2": peer}, pulse_alive=True), **changes)


def calm(**changes: Any) -> View:
    view = View(NOW, "n1", "b1", "new", PROFILES["default"], heard(), memory(), store_at=NOW)
    return replace(view, **{"orders": ORDERS, "records": records(), **changes})


def alone(**changes: Any) -> View:
    return calm(**{"peers": silent(), "store_at": NOW - 5.5, "findings": NO_PEER, **changes})


def holding(**changes: Any) -> View:
    """n2 is back, has caught up and offers a new ticket."""
    view = calm(
        holder=HOLDER,
        memory=memory(vouched="t0"),
        records=records(holds="h"),
        spare=SpareState(running=True),
        findings=Findings(peer_current_at=NOW),
    )
    return replace(view, **changes)


def step(view: View) -> object:
    return decide_pair(view).step


def saved(view: View) -> Memory:
    found = step(view)
    assert isinstance(found, SaveMemory)
    assert found.memory is not None
    return found.memory


def test_an_armed_server_at_rest_does_nothing_and_keeps_its_groups() -> None:
    decision = decide_pair(calm())
    assert decision.step is None
    assert decision.standing.keeps
    assert decision.word == Word("m", "t1", vouched="t2", able=True)


def test_a_server_that_has_just_booted_waits_for_the_store() -> None:
    decision = decide_pair(alone(memory=None, records=None, proof=PeerOff("", FENCE)))
    assert (decision.step, decision.word, decision.standing.keeps) == (None, None, False)


def test_only_a_vouch_for_the_present_ticket_arms() -> None:
    unarmed = memory(armed=False)
    assert saved(calm(memory=unarmed)).armed
    assert step(calm(memory=unarmed, records=records(vouches_for="old"))) is None
    assert step(calm(memory=unarmed, records=records(member="other"))) is None
    assert step(calm(memory=memory(armed=False, compared=""))) is None


def test_a_vouch_is_saved_before_it_is_stored() -> None:
    view = calm(records=records(ticket="t3"))
    assert saved(view).vouched == "t3"
    record = decide_pair(view).record
    assert record is not None
    assert record.vouches_for == "t2"


def test_an_older_record_is_not_vouched_for() -> None:
    assert step(calm(records=records(ticket="t0", revision=4))) is None


def test_a_holder_does_not_vouch() -> None:
    assert step(holding(findings=Findings())) is None


def test_a_proof_or_a_yield_lets_an_armed_server_take_the_vote() -> None:
    by_proof, by_yield = (
        step(alone(proof=PeerOff("t2", FENCE))),
        step(calm(peers=heard(yielded="t2"))),
    )
    assert isinstance(by_proof, Take)
    assert by_proof.holder == Holder(id="new", member="m", ended="t2", fence=FENCE)
    assert isinstance(by_yield, Take)
    assert by_yield.holder.fence is None


@pytest.mark.parametrize(
    "changes",
    [
        {"memory": memory(armed=False)},
        {"memory": memory(vouched="t3")},
        {"memory": memory(peer_boot="b3")},
        {"spare": SpareState(problem="no unit")},
        {"fork": Fork(member="m", peer="n2", evidence="x")},
        {"peers": heard(holds="h2")},
        {"proof": None, "peers": heard(yielded="t0")},
        {"proof": None, "peers": heard(yielded="t2", member="other")},
    ],
)
def test_what_forbids_a_take(changes: dict[str, Any]) -> None:
    assert not isinstance(step(alone(**{"proof": PeerOff("t2", FENCE), **changes})), Take)


def test_a_ticket_that_the_peer_has_ended_disarms() -> None:
    assert not saved(calm(peers=heard(holds="h2", ended="t1"))).armed


def test_the_spare_ends_before_the_holder_retires() -> None:
    assert step(holding()) == Sleep()
    assert step(holding(asleep=True)) == Sleep()
    assert isinstance(step(holding(asleep=True, spare=SpareState())), Retire)


@pytest.mark.parametrize(
    "changes",
    [
        {"peers": silent()},
        {"peers": heard(sick=True)},
        {"peers": heard(ticket="t3")},
        {"findings": Findings(peer_current_at=NOW - 3.0)},
        {"memory": memory(armed=False, vouched="t0")},
        {"holder": HOLDER.model_copy(update={"fence": FENCE})},  # not compared since
        {"records": replace(records(holds="h"), peer_must_yield=True)},
    ],
)
def test_a_holder_that_cannot_retire_wakes_its_spare(changes: dict[str, Any]) -> None:
    assert step(holding(asleep=True, spare=SpareState(), **changes)) == Wake()


@pytest.mark.parametrize(("ended", "is_fork"), [("t0", True), ("t1", False), ("t9", False)])
def test_a_holder_that_ended_a_superseded_ticket_is_a_fork(ended: str, is_fork: bool) -> None:
    view = calm(peers=heard(holds="h", ended=ended), tickets=Tickets(vouched=("t0", "t1")))
    assert isinstance(step(view), SaveFork) is is_fork


@pytest.mark.parametrize(
    ("word", "tickets"),
    [({}, ("t0", "t1")), ({"vouched": "t0"}, ("t0",)), ({"holds": "h", "ended": "t0"}, ("t0",))],
)
def test_a_ticket_supersedes_others_once_the_peer_is_heard_vouching(
    word: dict[str, str], tickets: tuple[str, ...]
) -> None:
    view = calm(peers=heard(**word), tickets=Tickets(vouched=("t0",)))
    assert history.vouched_tickets(view).vouched == tickets


@pytest.mark.parametrize(
    ("ended", "at", "is_fork"),
    [("t1", 40, True), ("t1", 50, True), ("t1", 51, False), ("t1", 0, False), ("t9", 40, False)],
)
def test_a_take_below_a_known_revision_is_a_fork(ended: str, at: int, is_fork: bool) -> None:
    """The holder was reverted to a snapshot with its memory, and no ticket has changed since."""
    peers = heard(holds="h", ended=ended, recorded_at=at)
    view = calm(peers=peers, tickets=Tickets(vouched=("t1",), revision=50))
    assert isinstance(step(view), SaveFork) is is_fork


def test_a_revision_counts_only_while_the_ticket_is_valid() -> None:
    view = calm(tickets=Tickets(vouched=("t1",), revision=50), revision=60)
    assert history.vouched_tickets(view).revision == 60
    for changes in (
        {"peers": silent()},
        {"peers": heard(holds="h")},
        {"records": replace(records(), other=Stored(HOLDING_VOTE, 55, NOW))},
        {"memory": memory().without_ticket()},
    ):
        assert history.vouched_tickets(replace(view, **changes)).revision == 50


def test_a_holder_tells_the_revision_of_its_take() -> None:
    new = HOLDER.model_copy(update={"recorded": False})
    found = step(holding(holder=new))
    assert isinstance(found, SaveHolder)
    word = decide_pair(holding(holder=found.holder)).word
    assert word is not None
    assert (word.recorded_at, decode(word.encode())) == (8, word)


def test_equal_members_do_not_count_until_a_holder_is_heard() -> None:
    view = calm(
        memory=memory(armed=False, compared="", ticket="t3"),
        records=replace(records(), other=Stored(HOLDING_VOTE, 55, NOW)),
        findings=Findings(histories=Histories.SAME),
        peers=heard(holds="h"),
    )
    assert saved(view).compared
    unheard = replace(view, peers=silent())
    assert step(unheard) is None
    advice = condition(unheard, memory(armed=False, compared=""))[1]
    assert ("heartbeat networks" in advice.text, advice.next_command) == (True, "clusterctl doctor")


def test_two_holders_are_a_fork() -> None:
    assert isinstance(step(holding(peers=heard(holds="h2"))), SaveFork)


@pytest.mark.parametrize(
    ("own", "peer", "yields"),
    [
        ({}, {}, False),
        ({}, {"groups": 1}, True),
        ({}, {"groups": 1, "cut_off": True}, False),
        ({"reaches_targets": False}, {}, True),
        ({"reaches_targets": False}, {"sick": True}, False),
        ({"own": Member.ABSENT}, {"cut_off": True}, True),
        ({}, {"groups": 1, "probing": True}, False),
        ({}, {"groups": 1, "able": False}, False),
        ({}, {"groups": 1, "vouched": "old"}, False),
        ({}, {"groups": 1, "store": "quorum"}, False),
    ],
)
def test_who_yields_without_a_quorum(
    own: dict[str, Any], peer: dict[str, Any], yields: bool
) -> None:
    view = alone(peers=heard(**{"store": "no-quorum", **peer}), findings=replace(NO_PEER, **own))
    if yields:
        assert saved(view) == memory(ticket="", armed=False, yielded="t1")
    else:
        assert step(view) is None


def test_nobody_yields_during_the_election_after_a_stall() -> None:
    view = alone(peers=heard(store="no-quorum", groups=1), findings=NO_PEER)
    assert step(replace(view, heard_since=NOW - 1.0)) is None
    assert saved(replace(view, heard_since=NOW - 5.0)).yielded == "t1"


@pytest.mark.parametrize(
    ("executor", "both_go", "yields"),
    [("", False, True), ("", True, False), ("n1", False, False), ("n2", True, True)],
)
def test_the_vote_goes_to_a_fences_executor(executor: str, both_go: bool, yields: bool) -> None:
    going = replace(records(), must_yield=True, peer_must_yield=both_go, executor=executor)
    assert isinstance(step(calm(records=going)), SaveMemory) is yields


def test_a_holder_does_not_yield() -> None:
    going = replace(records(holds="h"), must_yield=True)
    assert step(holding(records=going, findings=Findings())) is None


@pytest.mark.parametrize(
    ("changes", "delay_s"),
    [
        ({}, 0.0),
        ({"peers": silent(mailbox_read_at=NOW - 1.0, mailbox_due_at=NOW - 0.5)}, 0.0),
        ({"orders": ORDERS.model_copy(update={"peer_groups": 1})}, 1.0),
        ({"findings": replace(NO_PEER, reaches_targets=False)}, 2.0),
        ({"findings": replace(NO_PEER, own=Member.LISTENS)}, 4.0),
        ({"peers": silent(1.0), "read_off_at": NOW}, 0.0),
    ],
)
def test_the_better_server_shoots_first(changes: dict[str, Any], delay_s: float) -> None:
    assert step(alone(**changes)) == Shoot(0, delay_s)


@pytest.mark.parametrize(
    "changes",
    [
        {"peers": silent(3.9)},
        {"peers": silent(paused=True)},
        {"peers": silent(pulse_alive=False)},
        {"peers": silent(condemned=True)},
        {"peers": silent(mailbox_read_at=NOW - 5.0, mailbox_due_at=NOW)},
        {"peers": silent(mailbox_due_at=NOW - 3.0)},
        {"quiet_since": NOW - 1.0},
        {"store_at": NOW - 1.0},
        {"memory": memory(armed=False), "records": records(vouches_for="")},
        {"findings": replace(NO_PEER, peer=Member.ANSWERS)},
        {"findings": replace(NO_PEER, members_at=NOW - 2.0)},
        {"findings": replace(NO_PEER, own=Member.ABSENT)},
        {"orders": ORDERS.model_copy(update={"levels": ()})},
        {"orders": ORDERS.model_copy(update={"spared": True})},
        {"orders": ORDERS.model_copy(update={"leaving": True})},
        {"attempts": Attempts(running=True)},
        {"attempts": Attempts(failed=1, failed_at=NOW - 1.0)},
    ],
)
def test_what_forbids_a_fence(changes: dict[str, Any]) -> None:
    assert step(alone(**changes)) is None


def test_a_fence_is_called_off_when_the_peer_is_back() -> None:
    assert shot.why_called_off(alone(), memory(), 0) == ""
    assert "watchdog" in shot.why_called_off(alone(peers=silent(condemned=True)), memory(), 0)
    assert shot.why_called_off(alone(peers=heard()), memory(), 0)
    assert shot.why_called_off(alone(memory=memory(vouched="t3")), memory(), None)


def test_a_peer_that_has_just_returned_gets_time_before_a_fence_is_advised() -> None:
    view = calm(store_at=NOW - 60.0, heard_since=NOW - 1.0)
    assert condition(view, memory())[1].next_command == ""
    assert condition(replace(view, heard_since=NOW - 30.0), memory())[0] is Condition.NO_QUORUM


def test_a_server_whose_own_member_is_down_is_not_told_to_fence_its_peer() -> None:
    view = calm(store_at=NOW - 60.0, findings=Findings(own=Member.ABSENT))
    assert condition(view, memory())[1].next_command == "systemctl status clusterctl-etcd"


def test_a_holder_without_a_quorum_says_so() -> None:
    view = holding(store_at=NOW - 60.0, took_at=NOW - 1.0)
    assert condition(view, memory())[0] is Condition.HOLDING
    view = replace(view, took_at=NOW - 30.0)
    assert condition(view, memory())[0] is Condition.NO_QUORUM
    assert condition(replace(view, read_only_at=NOW), memory())[0] is Condition.HOLDING


@pytest.mark.parametrize(
    "doubt",
    [
        {"findings": replace(NO_PEER, peer=Member.ANSWERS), "quiet_since": NOW},
        {"peers": silent(pulse_alive=False)},
    ],
    ids=["its member answers", "no heartbeat daemon"],
)
def test_a_silent_peer_that_will_not_be_fenced_is_reported(doubt: dict[str, Any]) -> None:
    assert condition(alone(**doubt), memory())[1].next_command == ""
    view = alone(store_at=NOW - 60.0, **doubt)
    assert step(view) is None
    found, advice = condition(view, memory())
    assert (found, advice.next_command) == (Condition.NO_QUORUM, "clusterctl fence n2")
    assert condition(view, memory(armed=False))[0] is Condition.NOT_CURRENT
    _, advice = condition(replace(view, read_only_at=NOW), memory())
    assert advice.next_command == "clusterctl doctor"


def test_a_server_that_cannot_compare_histories_is_not_told_to_fence_its_peer() -> None:
    booted = memory(armed=False, compared="")
    _, advice = condition(calm(memory=booted, store_at=NOW - 60.0), booted)
    assert "cannot compare its history" in advice.text
    assert advice.next_command == "clusterctl doctor"


def test_a_server_that_declines_a_session_blames_its_peer_only_if_it_cannot_read() -> None:
    view = calm(store_at=NOW - 60.0, read_only_at=NOW - 1.0)
    found, advice = condition(view, memory())
    assert (found, advice.next_command) == (Condition.WAITING, "")
    found, advice = condition(replace(view, read_only_at=NOW - 30.0), memory())
    assert (found, advice.next_command) == (Condition.NO_QUORUM, "clusterctl fence n2")


def test_a_full_store_is_named_only_while_it_refuses_the_session() -> None:
    view = calm(store_at=NOW - 60.0, store_full_at=NOW - 1.0)
    assert condition(view, memory())[1].next_command == "clusterctl store repair"
    _, advice = condition(replace(view, peers=heard(holds="h2")), memory())
    assert advice.next_command == "on n2: clusterctl store repair"
    assert condition(replace(view, store_at=NOW), memory())[0] is Condition.ARMED
    _, advice = condition(replace(view, store_full_at=NOW - 30.0), memory())
    assert advice.next_command == "clusterctl fence n2"


def test_orders_from_long_before_the_silence_allow_no_automatic_fence() -> None:
    """Maintenance mode may have begun while this server's agent was down or hung."""
    restarted = alone(records=None, peers=silent(proven_at=NOW - 6))
    assert isinstance(step(restarted), Shoot)
    was_down = replace(restarted, peers=silent(proven_at=NOW - 60))
    peer = replace(silent().peers["n2"], store="quorum")
    was_hung = alone(store_at=NOW - 60, peers=silent(peers={"n2": peer}))
    for view in (was_down, was_hung):
        assert step(view) is None
        assert condition(view, memory())[1].next_command == "clusterctl fence n2"
    assert isinstance(step(alone(store_at=NOW - 60)), Shoot), "the store was down for both"


def test_a_fork_outlasts_a_store_that_the_peer_has_recovered() -> None:
    """Without its file, `cluster join` would not give up this server's mirrors."""
    loser = calm(fork=Fork(member="m", peer="n2", evidence="x"), records=Records())
    assert (step(loser), decide_pair(loser).standing.allows_copies) == (None, False)
    assert step(replace(loser, is_fork_set_aside=True)) == SaveFork(None)
