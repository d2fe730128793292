"""The rules of a pair: the way to switch each off, and the story that then breaks."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.pair import from_store, history, protocol, shot
from reconciler.decide.pair.files import Condition, Holder, Memory, RequestKind
from reconciler.decide.pair.steps import Retire
from reconciler.decide.pair.view import Member
from reconciler.decide.records.maintenance import CLUSTER, Pause
from reconciler.loops.pair import PairLoop
from reconciler.loops.pair_probes import PairProbes
from tests.simulation.guards.stories import HEARTBEATS
from tests.simulation.pairs import fault_stories
from tests.simulation.pairs.setup import (
    PAIR,
    at_step,
    both_armed,
    condition,
    count,
    has_the_store,
    holds,
    nobody_is_fenced,
    protected,
    pull_plug,
    request,
    runs_all,
    trap_sprung,
    waits,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.pair.faults import cut_both_ways, kill_member, pair_of
from tests.support.simulator.pair.machines import SimPair
from tests.support.simulator.pair.ports import SimPairFiles
from tests.support.simulator.pair.raft import RAFT
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import expect

Patch = pytest.MonkeyPatch


async def holder_dies_while_its_peer_lags(cluster: SimCluster) -> None:
    """n2 has yielded, and reaches the store through n1's member. Its own member falls behind."""
    await both_armed(cluster)
    cut_both_ways(cluster, (RAFT,))
    await has_the_store(cluster, "n1")
    await asyncio.sleep(5.0)
    cluster.set_power("n1", False)
    await waits(cluster, "n2")


async def _dies_as_soon_as_it_holds(cluster: SimCluster) -> None:
    """n1 has no reason to take the vote. If it does, n2 is still armed."""
    at_step(cluster, "n1", "flushed holder write", lambda: cluster.set_power("n1", False))
    await asyncio.sleep(3.0)
    cluster.set_power("n1", False)
    await runs_all(cluster, "n2")


async def proof_that_could_not_be_used(cluster: SimCluster) -> None:
    """n1 cannot start its spare when its fence succeeds. It can again after n2 has returned."""
    await both_armed(cluster)
    side, victim = pair_of(cluster).sides["n1"], cluster.world.hosts["n2"]
    victim.bmc = "minutes"
    cluster.freeze("n2")
    await until(cluster, lambda: count(cluster, "power_command") > 0, "n1 shoots")
    side.spare_problem = "its unit is not running"
    await until(cluster, lambda: count(cluster, "outcome=confirmed-off") > 0, "n2 is off")
    victim.bmc = "ok"
    cluster.set_power("n2", True)
    await protected(cluster)
    side.spare_problem = ""
    await _dies_as_soon_as_it_holds(cluster)


async def yield_that_arrives_again(cluster: SimCluster) -> None:
    await both_armed(cluster)
    kill_member(cluster, "n2", 8.0)
    await has_the_store(cluster, "n1")
    old = pair_of(cluster).word_at("n2", cluster.loop.now)
    await protected(cluster)
    pair_of(cluster).say("n2", old, keeps=True)
    await _dies_as_soon_as_it_holds(cluster)


async def peer_dies_during_the_retirement(cluster: SimCluster) -> None:
    """Its device dies too, so a holder that had let go would need a person."""
    await both_armed(cluster)
    at_step(cluster, "n1", "spare ended", lambda: pull_plug(cluster, "n2"), skip=1)
    cluster.set_power("n2", False)
    await trap_sprung(cluster, "n1")
    await has_the_store(cluster, "n1")


async def _removal_is_not_flushed(cluster: SimCluster) -> None:
    await both_armed(cluster)
    pair_of(cluster).loses_writes = True
    at_step(cluster, "n1", "unflushed holder removal", lambda: cluster.crash_agent("n1"))
    cluster.set_power("n2", False)
    await trap_sprung(cluster, "n1")


async def power_fails_after_an_unflushed_removal(cluster: SimCluster) -> None:
    await _removal_is_not_flushed(cluster)
    await protected(cluster)
    cluster.set_power("n1", False)
    await runs_all(cluster, "n2")


async def removal_cannot_be_flushed(cluster: SimCluster) -> None:
    """The holder file returns with the power. That is no fork."""
    await _removal_is_not_flushed(cluster)
    disk = cluster.world.hosts["n1"].disk
    disk["full"] = True
    await asyncio.sleep(5.0)
    cluster.set_power("n1", False)
    expect(holds(cluster, "n1"), "the file is back")
    disk["full"] = False
    cluster.set_power("n1", True)
    await protected(cluster)


async def _is_fenced_only_by_hand(cluster: SimCluster, reported: Condition) -> None:
    cluster.freeze("n1")
    await nobody_is_fenced(cluster, 15.0)
    expect(condition(cluster, "n2") is reported, f"n2 reports {reported}")
    request(cluster, "n2", RequestKind.FENCE)
    await has_the_store(cluster, "n2")


async def device_without_a_drill(cluster: SimCluster) -> None:
    await both_armed(cluster)
    await _is_fenced_only_by_hand(cluster, Condition.NOT_DRILLED)


async def silence_in_maintenance_mode(cluster: SimCluster) -> None:
    await both_armed(cluster)
    cluster.store(cluster.keys.pause(CLUSTER), Pause(target=CLUSTER, for_s=600.0).to_bytes())
    await asyncio.sleep(2.0)
    await _is_fenced_only_by_hand(cluster, Condition.PAUSED)


async def only_its_member_answers(cluster: SimCluster) -> None:
    await both_armed(cluster)
    cut_both_ways(cluster, (*HEARTBEATS, RAFT), 20.0)
    await nobody_is_fenced(cluster, 25.0)
    await protected(cluster)


def no_end_of_the_ticket(patch: Patch) -> None:
    """A pair's ticket, and being armed, end with the boot."""

    def memory(files: SimPairFiles) -> Memory | None:
        found = files._run.get("memory")
        return found and found.model_copy(update={"boot_id": files._host.boot_id})

    def run(pair: SimPair, server: str) -> Any:
        return pair._world.hosts[server].disk.setdefault("pair", {})

    patch.setattr(SimPair, "run", run)
    patch.setattr(SimPairFiles, "memory", memory)


def no_ticket_in_the_vouch(patch: Patch) -> None:
    """Only a vouch for its present ticket arms a server."""
    patch.setattr(protocol, "is_vouched", lambda other, _: bool(other.vouches_for))


def no_silence_of_the_holder(patch: Patch) -> None:
    """A holder never vouches for its peer."""
    patch.setattr(protocol, "may_vouch", history.is_compared)


def no_end_of_old_proofs(patch: Patch) -> None:
    """Vouching for the peer voids older proofs that it is off."""
    patch.setattr(protocol, "is_fresh_proof", lambda *_: True)


def no_need_to_be_armed(patch: Patch) -> None:
    """Only an armed server fences without the store, or takes the spare vote."""
    patch.setattr(protocol, "may_take", lambda *_: True)
    patch.setattr(shot, "why_unable", lambda *_: None)
    patch.setattr(shot, "why_called_off", lambda *_: "")


def no_ticket_in_the_yield(patch: Patch) -> None:
    """A yield counts only for the ticket that was last vouched for."""
    patch.setattr(protocol, "is_yielded", lambda word, _: bool(word.yielded))


def no_disarming_by_a_yield(patch: Patch) -> None:
    """A server that yields is no longer armed."""

    def without_ticket(memory: Memory) -> Memory:
        return memory.model_copy(update={"ticket": "", "yielded": memory.ticket})

    patch.setattr(Memory, "without_ticket", without_ticket)


def no_file_before_the_spare(patch: Patch) -> None:
    """The spare starts only after the holder file is written."""
    take = PairLoop._take

    async def start_first(loop: Any, holder: Holder) -> None:
        loop._spare._pair.start_spare(loop._state.me)
        await take(loop, holder)

    patch.setattr(PairLoop, "_take", start_first)


def no_end_of_the_spare(patch: Patch) -> None:
    """The holder file is removed only after the spare has ended."""
    patch.setattr(protocol, "Sleep", lambda: Retire(None))  # type: ignore[arg-type]
    patch.setattr(PairLoop, "_sleep", lambda _: asyncio.sleep(0))


def no_barrier_write(patch: Patch) -> None:
    """A holder lets go only after both real members have committed a write without the spare."""
    write = PairLoop._write

    async def pretend(loop: PairLoop, vote: Any, *, always: bool = False) -> bool:
        return always or await write(loop, vote)

    patch.setattr(PairLoop, "_write", pretend)


def no_flush_of_the_removal(patch: Patch) -> None:
    """A new agent flushes the removal of the holder file before it vouches."""
    always = property(lambda _: True, lambda *_: None)
    patch.setattr(PairLoop, "_is_holder_flushed", always, raising=False)


def no_drill_needed(patch: Patch) -> None:
    """Without the store, only a device that has passed a drill is used automatically."""
    patch.setattr(from_store, "drilled_levels", lambda *_: (0,))


def no_pause_without_the_store(patch: Patch) -> None:
    """Maintenance mode forbids an automatic fence also while the store has no quorum."""
    patch.setattr(from_store, "is_spared", lambda *_: False)


def no_question_to_the_member(patch: Patch) -> None:
    """A silent peer is not fenced while its store member answers."""

    async def assume(probes: PairProbes, *_: object) -> None:
        probes._set(members_at=probes._state.clock.now(), peer=Member.ABSENT)

    patch.setattr(PairProbes, "_ask_peer", assume)


GUARDS = (
    (no_end_of_the_ticket, fault_stories.all_links_are_cut, PAIR),
    (no_ticket_in_the_vouch, holder_dies_while_its_peer_lags, PAIR),
    (no_silence_of_the_holder, holder_dies_while_its_peer_lags, PAIR),
    (no_end_of_old_proofs, proof_that_could_not_be_used, replace(PAIR, fence_s=60.0)),
    (no_need_to_be_armed, holder_dies_while_its_peer_lags, PAIR),
    (no_ticket_in_the_yield, yield_that_arrives_again, PAIR),
    (no_disarming_by_a_yield, holder_dies_while_its_peer_lags, PAIR),
    (no_file_before_the_spare, fault_stories.owner_dies_and_returns, PAIR),
    (no_end_of_the_spare, fault_stories.owner_dies_and_returns, PAIR),
    (no_barrier_write, peer_dies_during_the_retirement, PAIR),
    (no_flush_of_the_removal, power_fails_after_an_unflushed_removal, PAIR),
    (no_drill_needed, device_without_a_drill, replace(PAIR, undrilled=True)),
    (no_pause_without_the_store, silence_in_maintenance_mode, PAIR),
    (no_question_to_the_member, only_its_member_answers, PAIR),
)
STORIES = (*((story, variant) for _, story, variant in GUARDS), (removal_cannot_be_flushed, PAIR))
