"""A store that was restored from a backup: nobody acts on it by itself, and nobody twice."""

from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.actions import LocalWant, ResetSelf, Want
from reconciler.decide.local.rights import LocalPlan, may_activate, plan_local
from reconciler.decide.records import Cause, FenceOutcome, Phase, Session, StoreLife, Wanted
from reconciler.decide.servers.membership import any_boot
from reconciler.decide.servers.store_life import (
    COUNTER_BITS,
    doubt,
    left_from_before,
    plan_store,
)
from reconciler.decide.snapshot import KnownStore, Stored
from tests.support.decide.build import KEYS, NOW, Scene, agent, boot, granted, verdict, written

FLOOR = 1 << COUNTER_BITS


def scene(**life: Any) -> Scene:
    """n1 decides in a store that was restored once; every server has accepted it."""
    made = Scene().group("web").lead("n1")
    made.store_id = "new"
    made.known_store = KnownStore("new", 1, 90)
    record = StoreLife(**{"store_id": "new", "generation": 1, **life})
    made.store_life = Stored(record, 95, NOW - 5)
    for name in ("n1", "n2", "n3"):
        accept(made, name, 1)
    return made


def accept(made: Scene, server: str, generation: int) -> None:
    stored = made.tables["sessions"][server]
    record = stored.record.model_copy(update={"generation": generation})
    assert isinstance(record, Session)
    made.tables["sessions"][server] = Stored(record, stored.mod_revision, stored.seen_at)


CASES = {
    "the same": (KnownStore("new", 1, 90), {}, None),
    "nothing known": (None, {}, None),
    "restored, nobody said so": (KnownStore("old", 0, 90), {"store_id": "old"}, "store restored"),
    "restored, this server is new": (None, {"store_id": "old"}, "store restored"),
    "said": (KnownStore("old", 0, 900), {}, None),
    "said elsewhere of the same generation": (KnownStore("old", 1, 9), {}, "not the store"),
    "older than what was here": (KnownStore("new", 2, 9), {}, "seen generation 2"),
    "went back": (KnownStore("new", 1, 5000), {}, "went back from revision 5000"),
}


@pytest.mark.parametrize("case", CASES)
def test_which_store_is_acted_upon(case: str) -> None:
    known, life, expected = CASES[case]
    made = scene(**life)
    made.known_store = known
    found = doubt(made.snapshot())
    assert (found is None) == (expected is None)
    assert expected is None or expected in (found or "")


def test_a_record_that_nobody_understands_is_a_doubt() -> None:
    made = scene()
    made.store_life = None
    made.unreadable.add(KEYS.store_life)
    assert "cannot read" in (doubt(made.snapshot()) or "")


def test_in_doubt_nothing_is_decided_started_or_stopped() -> None:
    made = scene(store_id="old").own("n2").local("web", Phase.ONLINE, epoch=7)
    decision = made.decide()
    assert decision.writes == ()
    assert decision.own_writes == ()
    assert not decision.take_coordinator
    assert decision.local == {}  # it may be ours: what runs goes on
    made.own("n1", epoch=7)
    assert "no operator has confirmed the restore yet" in (
        may_activate(made.snapshot(), "web", 7) or ""
    )


def test_in_doubt_and_isolated_what_runs_is_stopped() -> None:
    made = scene(store_id="old").local("web", Phase.ONLINE, epoch=7)
    made.proof_at = NOW - 100
    for other in ("n2", "n3"):
        made.silence(other, since=100.0)
    assert made.decide().local["web"].want is Want.STOP


FENCED = "this server has been fenced"
DOUBTS = [case for case, (*_, reason) in CASES.items() if reason] + ["unreadable", "forked"]


def doubting(case: str) -> Scene:
    known, life, _ = CASES.get(case, CASES["the same"])
    made = scene(**life).own("n2", epoch=8).local("web", Phase.ONLINE, epoch=7)
    made.known_store = known
    if case == "unreadable":
        made.store_life = None
        made.unreadable.add(KEYS.store_life)
    return made


def plan(made: Scene, case: str) -> LocalPlan:
    snapshot = made.snapshot()
    if case == "forked":
        snapshot = replace(snapshot, pair_standing=replace(snapshot.pair_standing, fork="both ran"))
    assert doubt(snapshot) is not None
    return plan_local(snapshot, KEYS)


@pytest.mark.parametrize("case", DOUBTS)
def test_in_doubt_a_fenced_server_stops_everything_then_resets_itself(case: str) -> None:
    made = doubting(case).fenced("n1")
    assert plan(made, case) == LocalPlan({"web": LocalWant(Want.STOP, 7, Cause(FENCED))})
    assert not plan(made.local("web", Phase.STOPPING, epoch=7), case).effects
    made.local("web", Phase.OFFLINE, epoch=7)
    resets = () if case == "forked" else (ResetSelf(FENCED),)  # a forked pair waits for an operator
    assert plan(made, case) == LocalPlan({}, effects=resets)


@pytest.mark.parametrize("case", DOUBTS)
def test_in_doubt_a_failed_stop_resets_a_fenced_server_at_once(case: str) -> None:
    made = doubting(case).fenced("n1").local("db@n1", Phase.STOPPING, stuck="timeout")
    assert not plan(made, case).effects  # the group still gets its clean stop
    made.local("db@n1", Phase.STOPPING).local("web", Phase.STOPPING, epoch=7, stuck="busy")
    assert plan(made, case).effects == (ResetSelf("group web cannot be stopped: busy"),)


@pytest.mark.parametrize("case", DOUBTS)
@pytest.mark.parametrize(
    "record",
    [
        {"covers": (boot("n1", 0),)},
        {"covers": (any_boot(1),)},
        {"outcome": FenceOutcome.FAILED},
    ],
    ids=["an earlier boot", "the boots before a restore", "a failed fence"],
)
def test_in_doubt_no_other_fence_record_harms_a_server(case: str, record: dict[str, Any]) -> None:
    made = doubting(case).local("db@n1", Phase.STOPPING, stuck="timeout")
    before = plan(made, case)
    stored = made.fenced("n1").tables["fences"]["n1"]
    made.tables["fences"]["n1"] = replace(stored, record=stored.record.model_copy(update=record))
    assert plan(made, case) == before
    assert not before.effects


def test_the_first_coordinator_says_which_store_it_is() -> None:
    made = Scene().lead("n1")
    assert plan_store(made.snapshot(), KEYS) is None  # without identity
    made.store_id = "new"
    assert written(made.decide(), KEYS.store_life).store_id == "new"


def test_nothing_is_granted_until_every_server_is_proven() -> None:
    made = scene(doubted=("n2", "n3"))
    accept(made, "n3", 0)
    decision = made.decide()
    assert granted(decision) is None
    blocked = verdict(decision)
    assert blocked is not None
    assert blocked.phase is Phase.BLOCKED
    assert "n2, n3" in blocked.reasons[0]
    assert blocked.next_command == "clusterctl fence confirm n2"
    left = written(decision, KEYS.store_life)
    assert left.doubted == ("n3",)  # n2 has a session of this generation
    made.store(decision)
    assert granted(made.decide()) is None
    accept(made, "n3", 1)
    made.settle()
    assert made.tables["ownerships"]["web"].record.epoch == FLOOR + 1


def test_the_clearing_is_bound_to_the_session_that_proves_it() -> None:
    made = scene(doubted=("n2",))
    write = plan_store(made.snapshot(), KEYS)
    assert write is not None
    session = made.tables["sessions"]["n2"]
    assert (KEYS.session("n2"), session.mod_revision) in write.depends


def test_a_fence_proves_all_boots_that_it_covers_and_no_others() -> None:
    made = scene(doubted=("n3",)).no_session("n3")
    made.fenced("n3", covers=(boot("n3"),))
    assert plan_store(made.snapshot(), KEYS) is None
    made.fenced("n3", covers=(any_boot(1),))
    write = plan_store(made.snapshot(), KEYS)
    assert write is not None
    assert isinstance(write.record, StoreLife)
    assert write.record.doubted == ()
    made.fenced("n3", covers=(any_boot(0),))  # of the restore before
    assert plan_store(made.snapshot(), KEYS) is None


def test_a_silent_server_in_doubt_is_fenced_though_it_owns_nothing() -> None:
    made = scene(doubted=("n3",)).no_session("n3").silence("n3").challenge("n3")
    slot = written(made.decide(), KEYS.fence_slot)
    assert slot.victim == "n3"
    assert any_boot(1) in slot.covers


def test_the_owner_of_before_is_forgotten_and_the_group_starts_above_all_old_epochs() -> None:
    made = scene().own("n2", epoch=900)
    decision = made.decide()
    record = written(decision, KEYS.group("web"))
    assert (record.owner, record.epoch, record.previous_owner) == (None, FLOOR, "n2")
    made.store(decision)
    made.settle()
    again = made.tables["ownerships"]["web"].record
    assert (again.owner, again.epoch) == ("n1", FLOOR + 1)


def test_a_group_that_was_stopped_stays_stopped() -> None:
    made = scene().own(None, epoch=3, wanted=Wanted.OFFLINE)
    made.settle()
    assert made.tables["ownerships"]["web"].record.owner is None


def test_an_owner_of_before_does_not_go_on() -> None:
    """Its epoch was never given up, and the old record still names it."""
    made = scene(doubted=("n2",)).own("n1", epoch=7).local("web", Phase.ONLINE, epoch=7)
    accept(made, "n2", 0)
    assert left_from_before(made.snapshot()) == ["web"]
    assert "before" in (may_activate(made.snapshot(), "web", 7) or "")
    want = made.decide().local["web"]
    assert (want.want, want.epoch) == (Want.STOP, FLOOR)


def test_what_runs_at_the_new_epoch_is_not_from_before() -> None:
    made = scene().own("n1", epoch=FLOOR + 1).local("web", Phase.ONLINE, epoch=FLOOR + 1)
    assert left_from_before(made.snapshot()) == []
    assert made.decide().local["web"].want is Want.RUN
    assert may_activate(made.snapshot(), "web", FLOOR + 1) is None


def test_an_agent_of_the_old_generation_is_no_proof() -> None:
    made = scene(generation=2, doubted=("n2",))
    assert made.tables["sessions"]["n2"].record.incarnation == agent("n2")
    assert plan_store(made.snapshot(), KEYS) is None


def test_a_server_that_was_given_up_stops_what_it_runs_once_it_hears_a_survivor() -> None:
    epoch = (1 << 48) + 7
    made = scene().own("n1", epoch=epoch).local("web", Phase.ONLINE, epoch=epoch)
    assert made.decide().local["web"].want is Want.RUN
    made.peers["n3"] = replace(made.peers["n3"], generation=2)
    assert made.decide().local["web"].want is Want.STOP


@pytest.mark.parametrize("silent", [False, True])
def test_members_that_return_do_not_act_on_the_store_that_was_replaced(*, silent: bool) -> None:
    made = scene()
    assert granted(made.decide()) is not None
    made.peers["n3"] = replace(made.peers["n3"], generation=1)
    assert doubt(made.snapshot()) is None
    made.peers["n3"] = replace(made.peers["n3"], generation=2, silent=silent, suspect=silent)
    assert "n3 uses a store that has replaced this one" in (doubt(made.snapshot()) or "")
    assert made.decide().writes == ()


@pytest.mark.parametrize("backup", ["no group", "no record", "other resources", "another name"])
def test_a_release_that_the_backup_predates_survives_a_later_apply(backup: str) -> None:
    made = scene(doubted=("n1", "n2", "n3"))
    made.session("n2", generation=1, released={"shop/vip": "n3"})
    if backup != "no group":
        name = "old" if backup == "another name" else "shop"
        made.group(name).resource("ip" if backup == "other resources" else "vip", name)
        if backup != "no record":
            made.own("n1", name)
    made.settle(12)
    assert not any(one.record.owner for n, one in made.snapshot().ownerships.items() if n != "web")
    made.session("n2", generation=1)
    made.groups = {"web": made.groups["web"]}
    made.resources.clear()
    made.group("new").resource("vip", "new").settle()
    record = made.snapshot().ownerships["new"].record
    assert (record.owner, record.left_on) == (None, "n3")
