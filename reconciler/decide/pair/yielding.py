"""Decides when a server gives up its ticket, so that its peer can take the vote without a fence.

Yielding moves the vote, not a group. A holder never yields. Two crossing yields are safe, but leave
the store without the spare, so both servers rank themselves by what their heartbeats say.
"""

from reconciler.decide.actions import Reason
from reconciler.decide.pair.files import Memory
from reconciler.decide.pair.steps import SaveMemory, Step
from reconciler.decide.pair.view import Member, Records, View
from reconciler.decide.pair.word import Word, short


def own_word(view: View, memory: Memory) -> Word:
    """Return what this server tells its peer."""
    holder, found = view.holder, view.findings
    is_usable = view.fork is None and not view.spare_problem and found.own is not Member.ABSENT
    return Word(
        member=short(memory.member),
        ticket=memory.ticket,
        yielded=memory.yielded,
        vouched=memory.vouched,
        holds=holder.id if holder else "",
        ended=holder.ended if holder else "",
        groups=view.orders.groups if view.orders else 0,
        able=memory.armed and is_usable,
        sick=found.own is not Member.ANSWERS,
        rehearses=view.rehearses,
        forked=view.fork is not None,
        cut_off=found.reaches_targets is False,
        probing=view.is_troubled and not view.has_probed,
        recorded_at=holder.recorded_at if holder else 0,
    )


def give_up_ticket(view: View, memory: Memory) -> Step | None:
    """Destroy the ticket if the peer should have the vote. Only then is the peer told."""
    word = view.word
    if view.holder is not None or not memory.ticket or word is None:
        return None
    can_take = word.able and word.vouched == memory.ticket and view.hears_peers_agent
    why = _why(view, memory, word) if can_take or word.holds else ""
    if not why:
        return None
    reason = Reason.of("spare_vote_yielded", server=memory.peer, why=why)
    return SaveMemory(memory.without_ticket(), reason)


def _why(view: View, memory: Memory, word: Word) -> str:
    records, is_second = view.records, view.me > memory.peer
    if records and records.must_yield and (word.holds or _goes_first(view.me, records)):
        return f"{view.me} is about to go down"
    if word.holds:
        return ""
    if not view.has_store:
        return "the store has no quorum" if _loses(view, memory, word) else ""
    is_calm = memory.armed and records is not None and not records.busy
    if is_calm and word.rehearses and (is_second or not view.rehearses):
        return f"{memory.peer} fills its copy of the spare member"
    return ""


def _goes_first(me: str, records: Records) -> bool:
    """Return whether this server, which is about to go down, should do so before its peer."""
    if records.executor:
        return records.executor != me  # the vote must not go to a server that is being powered off
    return me > records.peer or not records.peer_must_yield


def _loses(view: View, memory: Memory, word: Word) -> bool:
    """Return whether this server is the worse one to have the store while both run."""
    own, peer = own_word(view, memory), view.peer
    if own.probing or word.probing or peer is None or peer.store == "quorum":
        return False
    if view.now - view.heard_since < view.timing.stall_tolerance:
        return False  # after a stall, the members need time to elect a leader
    return not own.able or _rank(own, view.me) > _rank(word, memory.peer)


def _rank(word: Word, server: str) -> tuple[bool, bool, int, str]:
    return word.sick, word.cut_off, -word.groups, server


def offer_ticket(view: View, memory: Memory) -> Step | None:
    """Make a ticket after a boot, and when there is no more reason to yield."""
    if memory.ticket or (memory.yielded and _still_yields(view, memory)):
        return None
    return SaveMemory(memory.model_copy(update={"ticket": view.random, "yielded": ""}))


def _still_yields(view: View, memory: Memory) -> bool:
    word, records = view.word, view.records
    if view.holder is not None:
        return False
    if word is None:
        return not view.has_store
    if not word.holds and word.vouched != memory.yielded:
        return False  # the peer has rebooted, so it cannot use this yield
    is_going = records is not None and records.must_yield
    is_rehearsal = word.rehearses and bool(word.holds or word.able)
    is_well = view.has_store and view.findings.own is Member.ANSWERS
    return is_going or is_rehearsal or not is_well
