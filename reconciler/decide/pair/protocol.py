"""Provides `decide_pair`: the next step of one server in the protocol of the spare vote.

Invariants: at most one server has a holder file; no spare runs without that file; a holder has
every acknowledged write; a server that has just booted fences nobody without the store.

A decision has at most one step, which is completed before the next decision. Everything that the
peer is told is derived from files that are already saved.
"""

from collections.abc import Callable
from dataclasses import dataclass

from reconciler.decide.actions import Reason
from reconciler.decide.pair import history, shot, yielding
from reconciler.decide.pair.files import Holder, Memory
from reconciler.decide.pair.steps import (
    Dissolve,
    Retire,
    SaveFork,
    SaveHolder,
    SaveMemory,
    Sleep,
    Step,
    Take,
    Wake,
)
from reconciler.decide.pair.view import View
from reconciler.decide.pair.word import Word
from reconciler.decide.records.pair import Vote
from reconciler.decide.snapshot import PairStanding

CURRENT_FOR_S = 2.0
"""For how long a check that the peer's member has caught up allows the spare to be stopped."""


@dataclass(frozen=True, slots=True)
class PairDecision:
    """The next `step`, the `word` for the heartbeats, and the `record` for the store."""

    step: Step | None
    standing: PairStanding
    word: Word | None = None
    record: Vote | None = None


def decide_pair(view: View) -> PairDecision:
    """Return what this server does next for the spare vote, and what it tells its peer."""
    step = follow_setup(view)
    standing = PairStanding(
        keeps=view.holder is not None or (view.memory is not None and view.memory.armed),
        unchecked=history.is_unchecked(view),
        compared=history.is_compared(view),
        fork=view.fork.evidence if view.fork else "",
    )
    if (memory := view.memory) is None:
        return PairDecision(step, standing, record=None if step else _farewell(view))
    rules: tuple[Callable[[View, Memory], Step | None], ...] = (
        history.notice_fork,
        disarm,
        take,
        hold,
        history.note_comparison,
        yielding.give_up_ticket,
        yielding.offer_ticket,
        arm,
        vouch,
        shot.shoot,
    )
    step = step or next(filter(None, (rule(view, memory) for rule in rules)), None)
    return PairDecision(step, standing, yielding.own_word(view, memory), _record(view, memory))


def follow_setup(view: View) -> Step | None:
    """Start or end the protocol when the spare member is added to the store or removed from it."""
    records, holder, fork, memory = view.records, view.holder, view.fork, view.memory
    if records is None:
        return None
    member = records.member
    if holder is not None and (holder.member != member or not member):
        is_damaged = not holder.member and member
        return SaveHolder(Holder(id=view.random, member=member)) if is_damaged else Dissolve()
    if fork is not None and (fork.member != member or not member):
        if view.is_fork_set_aside:
            return SaveFork(None)
        if not fork.member and member:  # its file was damaged
            return SaveFork(fork.model_copy(update={"member": member}))
        return None  # the loser can read the recovered store before its mirrors are given up
    if (memory.member if memory else "") == member:
        return None
    if not member:
        return SaveMemory(None)
    compared = history.SINCE_BOOT if view.was_unpaired else ""
    new = Memory(boot_id=view.boot_id, member=member, peer=records.peer, compared=compared)
    return SaveMemory(new)


def disarm(view: View, memory: Memory) -> Step | None:
    """Drop a ticket that the peer believes it has ended, as after a wrong `fence confirm`."""
    word = view.word
    if word is None or not memory.ticket or word.ended != memory.ticket:
        return None
    return SaveMemory(memory.without_ticket())


def take(view: View, memory: Memory) -> Step | None:
    """Take the vote once the peer's last vouched ticket has ended."""
    word, proof = view.word, view.proof
    if view.holder is not None or not may_take(view, memory) or (word is not None and word.holds):
        return None
    holder = Holder(id=view.random, member=memory.member, ended=memory.vouched)
    if proof is not None and is_fresh_proof(view, memory):
        why = proof.record.outcome.value
        holder = holder.model_copy(update={"fence": proof.record})
    elif word is not None and is_yielded(word, memory):
        why = "yielded"
    else:
        return None
    return Take(holder, Reason.of("spare_vote_taken", server=memory.peer, why=why))


def may_take(view: View, memory: Memory) -> bool:
    return memory.armed and view.fork is None and not view.spare_problem


def is_fresh_proof(view: View, memory: Memory) -> bool:
    """Return whether the proof dates from after this server last vouched for the peer."""
    proof = view.proof
    if proof is None or proof.ticket != memory.vouched:
        return False
    return memory.peer_boot in proof.record.covers


def is_yielded(word: Word, memory: Memory) -> bool:
    return word.yielded != "" and word.yielded == memory.vouched


def hold(view: View, memory: Memory) -> Step | None:
    """Keep a holder's spare running until the peer is back, and then retire it."""
    holder, own = view.holder, view.records.own if view.records else None
    if holder is None:
        return None
    if not may_retire(view, memory):
        if view.asleep:
            return Wake()
    elif not view.asleep or view.spare.running:
        return Sleep()
    else:
        return Retire(Reason.of("spare_vote_retired", server=memory.peer))
    if not holder.recorded and own is not None and own.record.holds == holder.id:
        changes = {"recorded": True, "recorded_at": own.mod_revision}
        return SaveHolder(holder.model_copy(update=changes))
    return None


def may_retire(view: View, memory: Memory) -> bool:
    """Return whether both real members can do without the spare, and this server stays armed."""
    word, records, holder = view.word, view.records, view.holder
    if word is None or records is None or records.other is None or holder is None:
        return False
    is_offered = word.ticket != "" and word.ticket == records.other.record.ticket
    return (
        memory.armed
        and holder.recorded
        and is_offered
        and not (word.holds or word.sick or records.peer_must_yield)
        and view.fork is None
        and history.is_compared(view)
        and view.now - view.findings.peer_current_at <= CURRENT_FOR_S
    )


def arm(view: View, memory: Memory) -> Step | None:
    """Become armed once the peer has vouched for this server's present ticket."""
    other = view.other
    if other is None or memory.armed or not memory.ticket or not history.is_compared(view):
        return None
    if not is_vouched(other.record, memory):
        return None
    armed = memory.model_copy(update={"armed": True, "peer_boot": other.record.boot_id})
    return SaveMemory(armed, Reason.of("pair_armed", server=memory.peer))


def is_vouched(other: Vote, memory: Memory) -> bool:
    return other.vouches_for == memory.ticket


def vouch(view: View, memory: Memory) -> Step | None:
    """Note the peer's new ticket, which voids older proofs. The next record vouches for it."""
    other = view.other
    if other is None or not may_vouch(view) or other.mod_revision <= memory.vouched_revision:
        return None
    if other.record.ticket in ("", memory.vouched):
        return None
    changes = {
        "vouched": other.record.ticket,
        "vouched_revision": other.mod_revision,
        "peer_boot": other.record.boot_id,
    }
    return SaveMemory(memory.model_copy(update=changes))


def may_vouch(view: View) -> bool:
    """Return False for a holder: its write could commit without the peer's member."""
    return view.holder is None and view.fork is None and history.is_compared(view)


def _farewell(view: View) -> Vote | None:
    """Return the record that confirms that this server has given up a former spare member."""
    own = view.records.own if view.records else None
    if own is None or not own.record.member:
        return None
    return Vote(server=view.me, boot_id=view.boot_id, member="")


def _record(view: View, memory: Memory) -> Vote | None:
    if view.records is None or view.records.member != memory.member:
        return None
    return Vote(
        server=view.me,
        boot_id=view.boot_id,
        member=memory.member,
        ticket=memory.ticket,
        vouches_for=memory.vouched,
        armed=memory.armed,
        holds=view.holder.id if view.holder else "",
        awake=view.holder is not None and view.spare.awake and not view.asleep,
        spare_ready=view.spare.ready,
        spare_problem=view.spare_problem,
        unchecked=history.is_unchecked(view) and view.holder is None,
        fork=view.fork.evidence if view.fork else "",
    )
