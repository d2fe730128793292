"""Changes of membership never leave an armed server without its spare, or a store without quorum.

`Pair` checks both after every change.
"""

import asyncio
from contextlib import suppress

import pytest

from clusterctl.bootstrap.pairing import ABANDONED_S
from reconciler.decide.records import StoreLife
from reconciler.ports.store import Delete, Put, StoreError, Transaction
from reconciler.repository import SpecRepository
from tests.clusterctl.bootstrap.pair_setup import Crash, Pair, member
from tests.support.lab.bootstrap_enrolment_setup import KEYS


@pytest.fixture
async def pair() -> Pair:
    made = await (await Pair().install()).settle()
    assert made.is_paired
    return made


@pytest.mark.parametrize("changes", [1, 2])
async def test_an_interrupted_setup_adds_one_spare(changes: int) -> None:
    pair = await Pair().install()
    pair.changes_left = changes
    with pytest.raises(Crash):
        await pair.settle()
    assert (await pair.settle()).is_paired
    assert pair.admin.spares_added == 1


async def test_an_existing_cluster_changes_only_on_request() -> None:
    pair = await (await Pair().install(wanted=False)).settle()
    assert pair.admin.spare_member is None
    assert await pair.change.request(wanted=True) is None
    assert (await pair.settle()).is_paired


async def test_a_restored_store_is_paired_only_after_it_was_confirmed() -> None:
    pair = await Pair().install()
    pair.put(KEYS.store_life, StoreLife(store_id="former"))
    assert (await pair.settle()).admin.spare_member is None
    pair.put(KEYS.store_life, StoreLife(store_id="store"))
    assert (await pair.settle()).is_paired


@pytest.mark.parametrize("changes", range(1, 9))
async def test_a_join_ends_the_pair_wherever_it_is_interrupted(pair: Pair, changes: int) -> None:
    join = await pair.joiner(3)
    pair.changes_left = changes
    with pytest.raises(Crash):
        await pair.repeat(join)
    assert await pair.repeat(join) is None
    await pair.settle()
    assert (pair.admin.spare_member, pair.admin.spares_added) == (None, 1)
    pair.admin.started(3)
    assert (await pair.settle()).record.joining == ""
    await pair.admin.remove(3)
    assert (await pair.settle()).is_paired


async def test_the_spare_stays_until_both_agents_have_disarmed(pair: Pair) -> None:
    join = await pair.joiner(3)
    pair.agents.remove("n2")  # it hangs, and still has its session
    assert "n2 has not given up" in str(await pair.repeat(join))
    assert pair.admin.spare_member is not None
    pair.agents.add("n2")
    assert await pair.repeat(join) is None


@pytest.mark.parametrize("has_learner", [False, True])
async def test_an_abandoned_join_ends_as_a_pair_with_a_new_spare(
    pair: Pair, has_learner: bool
) -> None:
    before, join = pair.record.member, await pair.joiner(3)
    await (pair.repeat(join) if has_learner else join())
    await pair.settle()
    pair.now += ABANDONED_S - 1
    assert (await pair.settle()).admin.spare_member is None
    assert len(pair.admin.known) == 2 + has_learner
    pair.now += 1
    assert (await pair.settle()).is_paired
    assert pair.record.member != before


async def test_a_learner_that_has_started_may_take_its_time(pair: Pair) -> None:
    await pair.repeat(await pair.joiner(3))
    pair.start_learner("n3")
    await pair.settle()
    pair.now += 10 * ABANDONED_S
    assert len((await pair.settle()).admin.known) == 3


async def test_no_learner_is_promoted_beside_a_spare(pair: Pair) -> None:
    async def promote() -> None:
        with suppress(TimeoutError):
            await asyncio.wait_for(pair.enrolment.promote_learners(), 0.05)

    await pair.repeat(await pair.joiner(3))
    await pair.admin.add_spare("https://127.0.0.1:2382")  # a request that was delayed
    pair.start_learner("n3")
    await promote()
    assert pair.admin.known[-1].learner
    assert (await pair.settle()).admin.spare_member is None
    while pair.admin.known[-1].learner:
        await promote()


async def test_a_lone_holder_keeps_its_spare(pair: Pair) -> None:
    pair.lose("n2", holder="n1")
    before = pair.record
    for step in (pair.change.turn_off, await pair.joiner(3)):
        assert "n1 has the spare vote" in str(await pair.repeat(step))
    assert (await pair.settle()).record == before


async def test_a_take_at_the_last_moment_keeps_the_pair(pair: Pair) -> None:
    found = await pair.change.read()
    assert found is not None
    pair.lose("n2", holder="n1")
    await pair.change.end(found)
    assert pair.record.member


async def test_a_forked_pair_is_not_changed(pair: Pair) -> None:
    pair.vote("n1", fork="both took the vote")
    before, join = pair.record, await pair.joiner(3)
    for waiting in (await pair.change.turn_off(), await join(), await pair.change.release("n2")):
        assert "has forked" in str(waiting)
    pair.admin.known.append(member(3))
    await pair.services[0].look()
    assert pair.record == before


@pytest.mark.parametrize("changes", range(1, 5))
async def test_turning_off_is_finished_by_the_services(pair: Pair, changes: int) -> None:
    pair.changes_left = changes
    with pytest.raises(Crash):
        await pair.repeat(pair.change.turn_off)
    await pair.settle()
    assert (pair.admin.spare_member, pair.armed, pair.record.wanted) == (None, {}, False)


@pytest.mark.parametrize("holder", ["", "n1"])
async def test_a_living_member_leaves_after_the_spare(pair: Pair, holder: str) -> None:
    pair.stop_agent("n2")
    pair.holder = holder
    pair.run_agents()
    assert await pair.repeat(lambda: pair.change.release("n2")) is None
    assert (pair.admin.spare_member, len(pair.admin.known)) == (None, 2)
    assert pair.state.get(KEYS.vote("n2")) is None


@pytest.mark.parametrize("changes", range(1, 7))
async def test_a_dead_member_leaves_before_the_spare(pair: Pair, changes: int) -> None:
    pair.lose("n2", holder="n1")
    pair.changes_left = changes
    with pytest.raises(Crash):
        await pair.repeat(lambda: pair.change.release("n2"))
    assert await pair.repeat(lambda: pair.change.release("n2")) is None
    assert (pair.admin.spare_member, pair.admin.known, pair.holder) == (None, [member(1)], "")


@pytest.mark.parametrize("changes", range(1, 10))
async def test_a_dead_server_is_replaced(pair: Pair, changes: int) -> None:
    pair.lose("n2", holder="n1")
    join = await pair.joiner(2, replace=True)
    pair.changes_left = changes
    with pytest.raises(Crash):
        await pair.repeat(join)
    assert await pair.repeat(join) is None
    pair.dead.clear()
    pair.admin.started(2)
    pair.start_agent("n2")
    assert (await pair.settle()).is_paired


async def test_no_spare_is_added_after_a_server_has_just_left(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    pair, head = await Pair().install(), SpecRepository.head

    async def leaves_meanwhile(repository: SpecRepository) -> object:
        if len(members := await pair.admin.members()) == 2:
            await pair.admin.remove(members[1].member_id)
        return await head(repository)

    monkeypatch.setattr(SpecRepository, "head", leaves_meanwhile)
    assert (await pair.settle()).admin.spares_added == 0


async def test_no_spare_is_added_while_a_server_begins_to_leave(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    pair, head = await Pair().install(), SpecRepository.head

    async def session_ends(repository: SpecRepository) -> object:
        await pair.store.commit(Transaction((), (Delete(KEYS.session("n2")),)))
        return await head(repository)

    monkeypatch.setattr(SpecRepository, "head", session_ends)
    assert (await pair.settle()).admin.spares_added == 0


async def test_an_unreadable_record_is_an_error_of_the_store(pair: Pair) -> None:
    await pair.store.commit(Transaction((), (Put(KEYS.spare, b"{"),)))
    with pytest.raises(StoreError, match="cannot read the record"):
        await pair.change.may_promote()
