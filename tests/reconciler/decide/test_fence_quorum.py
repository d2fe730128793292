"""The executor of a fence checks the store's quorum until it sends the command."""

from dataclasses import replace

import pytest

from reconciler.decide.actions import AskMembers
from reconciler.decide.fencing.execution import ask_member_for_s, execution, needless
from reconciler.decide.fencing.plan import plan_fencing
from reconciler.decide.fencing.quorum import quorum_lost, quorum_unproven, still_missing
from reconciler.decide.records.pair import Spare
from reconciler.decide.servers.membership import Role
from reconciler.decide.snapshot import PairStanding, Stored, StoreMember
from tests.support.decide.build import KEYS, NOW, Scene


def executor(*members, counts_from=NOW):
    scene = Scene(me="n2").silence("n3").slot("n3", executor="n2", counts_from=counts_from)
    return replace(scene.snapshot(), store_members=members)


def polled(age=0.0, n1_missing_s=None):
    at = NOW - age
    n1 = StoreMember("n1", at)
    if n1_missing_s is not None:
        n1 = StoreMember("n1", None, missing_since=at - n1_missing_s)
    return n1, StoreMember("n2", at), StoreMember("n3", at)


@pytest.mark.parametrize(
    ("members", "begins"),
    [(polled(), True), ((), False), (polled(age=2), False), (polled(n1_missing_s=0), False)],
)
def test_an_attempt_needs_a_fresh_majority_without_the_victim(members, begins):
    writes, effects = execution(executor(*members), KEYS)
    assert (writes, bool(effects)) == ((), begins)


@pytest.mark.parametrize("role", Role)
@pytest.mark.parametrize("counts_from", [None, NOW])
def test_an_executor_polls_the_members_in_any_role(role, counts_from):
    plan = plan_fencing(executor(counts_from=counts_from), KEYS, role, cold=False)
    assert AskMembers() in plan.effects
    assert any(NOW < at < NOW + 0.5 for at in plan.wake_at)


@pytest.mark.parametrize(
    ("members", "is_cancelled"),
    [
        (polled(n1_missing_s=1.2), True),
        (polled(n1_missing_s=0.3), False),
        (polled(age=60, n1_missing_s=5), False),
        (polled(), False),
        ((), False),
    ],
)
def test_only_a_lasting_and_current_loss_cancels_an_attempt(members, is_cancelled):
    snapshot = executor(*members)
    why = needless(snapshot, snapshot.fence_slot.record)
    assert "would lose the store's quorum" in why if is_cancelled else why == ""


@pytest.mark.parametrize(("waited_s", "is_fresh"), [(1.5, True), (0.0, False)])
def test_a_response_ages_from_the_end_of_its_poll(waited_s, is_fresh):
    def after(members):
        return executor(*(replace(member, waited_s=waited_s) for member in members))

    assert bool(quorum_unproven(after(polled(age=1.6)), "n3")) is not is_fresh
    assert bool(quorum_lost(after(polled(age=1.6, n1_missing_s=2)), "n3")) is is_fresh


@pytest.mark.parametrize("is_pair", [True, False])
def test_only_the_executor_of_a_pair_needs_no_other_member(is_pair):
    snapshot = executor(*polled(n1_missing_s=5))
    spare = Spare(member="7" if is_pair else "", store_id=snapshot.store_id, servers=("n2", "n3"))
    snapshot = replace(
        snapshot, spare=Stored(spare, 1, NOW), pair_standing=PairStanding(keeps=is_pair)
    )
    assert (needless(snapshot, snapshot.fence_slot.record) == "") is is_pair

    unpolled = replace(snapshot, store_members=())
    _, effects = execution(unpolled, KEYS)
    assert bool(effects) is is_pair


def test_misses_do_not_add_up_across_a_gap_in_the_polls():
    assert still_missing(polled(n1_missing_s=5), gap_s=0.3) == {"n1": NOW - 5}
    assert still_missing(polled(n1_missing_s=5), gap_s=60) == {}


@pytest.mark.parametrize(("requested_by", "asks"), [("n1", True), ("n2", False)])
def test_a_delegated_executor_always_checks_the_report_with_the_victims_member(requested_by, asks):
    snapshot = executor(StoreMember("n1", NOW), StoreMember("n2", NOW), StoreMember("n3", None))
    intent = snapshot.fence_slot.record.model_copy(update={"requested_by": requested_by})
    assert bool(ask_member_for_s(snapshot.specs, intent, snapshot.store_members, NOW)) is asks
