"""What a pair's agent does when its own files or its own code fail."""

import asyncio
import errno
from typing import Any, NoReturn

import pytest

from reconciler.decide.pair.view import Histories, Records
from reconciler.decide.records import FenceOutcome, OperationKind
from reconciler.decide.snapshot import LocalFence
from reconciler.loops import fence as fence_loop
from reconciler.loops import pair as pair_loop
from reconciler.loops.pair_fence import PairFence
from reconciler.ports.store import CommitResult, Indeterminate, Transaction
from tests.simulation.pairs.setup import PAIR, both_armed, count, has_the_store, protected, runs_all
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.pair.faults import pair_of
from tests.support.simulator.pair.ports import SimPairFiles, SimSpare
from tests.support.simulator.play import Story, play, until
from tests.support.simulator.pulse import SimPeers


def unreadable(*_: Any) -> NoReturn:
    raise OSError(errno.EIO, "Input/output error")


def passes(story: Story) -> None:
    outcome = play(1, story, 2, PAIR)
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


def test_an_unreadable_spare_folder_is_a_problem_and_no_crash(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        agent = cluster.agents["n1"]
        monkeypatch.setattr(SimSpare, "state", unreadable)
        await asyncio.sleep(4.0)
        assert cluster.agents["n1"] is agent
        assert "Input/output error" in agent.state.snapshot().pair["n1"].record.spare_problem

    passes(story)


@pytest.mark.parametrize("file", ["request", "holder"])
def test_a_file_that_cannot_be_read_does_not_hold_up_a_failover(
    monkeypatch: pytest.MonkeyPatch, file: str
) -> None:
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        agent, read = cluster.agents["n2"], getattr(SimPairFiles, file)

        def fails_on_n2(files: SimPairFiles) -> Any:
            return unreadable() if files._server == "n2" else read(files)

        monkeypatch.setattr(SimPairFiles, file, fails_on_n2)
        cluster.freeze("n1")
        await runs_all(cluster, "n2")
        assert cluster.agents["n2"] is agent
        assert agent.state.snapshot().pair["n2"].record.holds

    passes(story)


def test_a_fence_attempt_that_raises_is_not_repeated_unnoticed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    attempts: list[float] = []  # no object of the simulation may outlive `play`

    async def broken(fence: PairFence, _: object) -> None:
        attempts.append(fence._state.started_at)
        await asyncio.sleep(0.1)
        raise RuntimeError("a bug")

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        monkeypatch.setattr(PairFence, "_shoot", broken)
        cluster.freeze("n1")
        await asyncio.sleep(6.0)

    play(1, story, 2, PAIR)
    assert attempts
    assert len(attempts) == len(set(attempts))


def test_a_new_agent_without_the_files_of_a_pair_ends_the_daemons_right_to_keep_groups(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """`store recover` and `cluster join` remove the files, and the daemon runs on."""
    told: list[tuple[str, bool]] = []

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        cluster.freeze("n2")
        cluster.crash_agent("n1")
        del pair_of(cluster).run("n1")["memory"]
        monkeypatch.setattr(
            SimPeers, "tell_pair", lambda _, word, *, keeps: told.append((word, keeps))
        )
        await until(cluster, lambda: bool(told), "the new agent tells its daemon", 4.0)

    passes(story)
    assert told == [("", False)]


def test_a_fork_that_could_not_be_saved_is_saved_later(monkeypatch: pytest.MonkeyPatch) -> None:
    async def different(*_: Any) -> Histories:
        return Histories.DIFFERENT

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        save, tried, saved = SimPairFiles.save_fork, [], []

        async def fails_once(files: SimPairFiles, fork: Any) -> None:
            tried.append(files._server)
            if tried.count(files._server) == 1:
                unreadable()
            await save(files, fork)
            saved.append(files._server)

        monkeypatch.setattr(SimPairFiles, "save_fork", fails_once)
        monkeypatch.setattr(SimSpare, "compare", different)
        cluster.set_power("n2", False)
        cluster.set_power("n2", True)
        await asyncio.sleep(20.0)
        found.update(saved)

    found: set[str] = set()
    play(1, story, 2, PAIR)  # a forked pair does not converge
    assert found == {"n1", "n2"}


def test_a_fork_ends_only_when_its_saved_file_is_set_aside(monkeypatch: pytest.MonkeyPatch) -> None:
    """The peer has recovered the store, which no longer names a spare."""
    seen: list[bool] = []

    async def different(*_: Any) -> Histories:
        return Histories.DIFFERENT

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        monkeypatch.setattr(SimSpare, "compare", different)
        with pytest.MonkeyPatch.context() as full:
            full.setattr(SimPairFiles, "save_fork", unreadable)
            cluster.set_power("n2", False)
            cluster.set_power("n2", True)
            await asyncio.sleep(20.0)
            standing = cluster.agents["n2"].state
            monkeypatch.setattr(pair_loop, "records_of", lambda *_: Records())
            standing.cache.changes += 1
            await asyncio.sleep(3.0)
            seen.append(bool(standing.pair_standing.fork))
        await asyncio.sleep(3.0)
        seen.append(bool(standing.pair_standing.fork))
        pair_of(cluster).sides["n2"].files["fork"] = None  # `cluster join --discard-store`
        pair_of(cluster).run("n2")["memory"] = None
        await asyncio.sleep(3.0)
        seen.append(bool(standing.pair_standing.fork))

    play(1, story, 2, PAIR)  # a forked pair does not converge
    assert seen == [True, True, False]


def test_a_holder_file_that_a_failed_retirement_removed_is_written_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        save, files = SimPairFiles.save_holder, pair_of(cluster).sides["n2"].files

        async def only_removes(port: SimPairFiles, holder: Any) -> None:
            if holder is None:
                await save(port, None)
            if port._server == "n2":
                unreadable()

        cluster.set_power("n1", False)
        await runs_all(cluster, "n2")
        monkeypatch.setattr(SimPairFiles, "save_holder", only_removes)
        cluster.set_power("n1", True)
        await until(cluster, lambda: not files.get("holder"), "the file is removed")
        cluster.set_power("n1", False)
        await asyncio.sleep(2.0)
        monkeypatch.undo()
        await until(cluster, lambda: pair_of(cluster).sides["n2"].spare_votes, "the spare votes")

    passes(story)


@pytest.mark.parametrize("lost", ["request", "reply"])
def test_a_fence_is_announced_once_although_its_write_times_out(
    monkeypatch: pytest.MonkeyPatch, lost: str
) -> None:
    """It is the first write to a store that is still electing its leader."""
    timeouts: list[str] = []

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        state = cluster.agents["n2"].state
        commit, keys = state.store.commit, {state.keys.vote("n2"), state.keys.fence("n1")}

        async def times_out(transaction: Transaction, **options: Any) -> CommitResult:
            if timeouts or {one.key for one in transaction.operations} != keys:
                return await commit(transaction, **options)
            if lost == "reply" and not (result := await commit(transaction, **options)).succeeded:
                return result
            timeouts.append(lost)
            raise Indeterminate("timed out")

        with monkeypatch.context() as patch:
            patch.setattr(state.store, "commit", times_out)
            cluster.freeze("n1")
            await runs_all(cluster, "n2")
            await protected(cluster)
        assert (timeouts, count(cluster, "fence_confirmed")) == ([lost], 1)

    passes(story)


@pytest.mark.parametrize(
    ("first", "is_reply_lost"), [("executor", False), ("pair loop", False), ("pair loop", True)]
)
def test_a_proof_that_two_loops_store_is_announced_once(
    monkeypatch: pytest.MonkeyPatch, first: str, is_reply_lost: bool
) -> None:
    """A fence that was ordered through the store also gives its executor the spare vote."""
    writers: list[str] = []

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        state = cluster.agents["n2"].state
        commit = state.store.commit

        async def in_order(transaction: Transaction, **options: Any) -> CommitResult:
            keys = {one.key for one in transaction.operations}
            if state.keys.fence("n1") not in keys:
                return await commit(transaction, **options)
            writer = "pair loop" if state.keys.vote("n2") in keys else "executor"
            if writer != first and not writers:
                raise Indeterminate("timed out")
            if (result := await commit(transaction, **options)).succeeded:
                writers.append(writer)
                if is_reply_lost and writer == first:
                    raise Indeterminate("timed out")
            return result

        with monkeypatch.context() as patch:
            patch.setattr(state.store, "commit", in_order)
            cluster.hang_agent("n1")
            cluster.operate(OperationKind.FENCE, "server/n1")
            await runs_all(cluster, "n2", within_s=60.0)
            await until(cluster, lambda: state.snapshot().pair["n2"].record.holds, "n2 holds")
            await asyncio.sleep(1.0)
        assert (writers[0], writers[-1]) == (first, "executor")
        assert count(cluster, "fence_confirmed") == 1

    passes(story)


def test_a_second_fence_is_announced_although_its_event_equals_the_first(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def same_duration(outcome: FenceOutcome, detail: str, guid: str | None, _: float) -> LocalFence:
        return LocalFence(outcome, detail, guid, 100.0)

    monkeypatch.setattr(fence_loop, "LocalFence", same_duration)

    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        for _ in range(2):
            cluster.freeze("n1")
            await has_the_store(cluster, "n2", within_s=120.0)
            await protected(cluster, within_s=120.0)
            await asyncio.sleep(1.0)
        events = [line.split(maxsplit=1)[1] for line in cluster.world.trace]
        first, second = (event for event in events if "fence_confirmed" in event)
        assert first == second

    passes(story)
