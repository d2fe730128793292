"""Detects that both servers have used the spare vote, which etcd does not notice.

A server that has booted, or has fenced its peer, compares both store members before it relies on
them. A fork is saved on both servers, and lasts until an operator has chosen one history.
"""

from reconciler.decide.actions import Reason
from reconciler.decide.pair.files import Fork, Memory, Tickets
from reconciler.decide.pair.steps import SaveFork, SaveMemory, Step
from reconciler.decide.pair.view import Histories, View
from reconciler.decide.pair.word import Word

SINCE_BOOT = "boot"
KEPT_TICKETS = 256


def _occasion(view: View) -> str:
    """Return what last separated the servers: this boot, or the fence of the present holder."""
    holder = view.holder
    return holder.id if holder is not None and holder.fence is not None else SINCE_BOOT


def is_compared(view: View) -> bool:
    """Return whether both members had the same history since the servers were last separated."""
    if view.memory is None:
        return view.was_unpaired
    compared = view.memory.compared
    return compared != "" and _occasion(view) in (SINCE_BOOT, compared)


def is_unchecked(view: View) -> bool:
    """Return whether this server must wait for a comparison before it acts on the store.

    A holder acts alone. It waits only for the first attempt after it hears the peer again, because
    the peer's member may never answer.
    """
    if is_compared(view):
        return False
    if view.holder is None:
        return True
    return view.hears_peer and view.findings.compared_at < view.heard_since


def awaits_holder(view: View) -> bool:
    """Return whether the peer is a holder that is not heard. Only its heartbeats show a revert."""
    is_holder = view.other is not None and bool(view.other.record.holds)
    return is_holder and view.word is None and not is_compared(view)


def note_comparison(view: View, memory: Memory) -> Step | None:
    if is_compared(view) or view.findings.histories is not Histories.SAME:
        return None
    if awaits_holder(view):
        return None
    return SaveMemory(memory.model_copy(update={"compared": _occasion(view)}))


def vouched_tickets(view: View) -> Tickets:
    """Return `view.tickets`, brought up to date while the peer vouches for the present ticket."""
    word, ticket = view.word, view.memory.ticket if view.memory else ""
    if word is None or word.holds or not ticket or word.vouched != ticket:
        return view.tickets
    known, other = view.tickets.vouched, view.other
    if ticket not in known:
        return Tickets(vouched=(*known, ticket)[-KEPT_TICKETS:])
    # The peer may have taken the vote since its last heartbeat, but then its record says so.
    if other is None or other.record.holds or view.revision <= view.tickets.revision:
        return view.tickets
    return Tickets(vouched=known, revision=view.revision)


def is_reverted(holder: Word, own: Tickets) -> bool:
    """Return whether a holder took the vote in a state that this server had already left."""
    if holder.ended in own.vouched[:-1]:
        return True
    # A take is stored after every write that was committed while the ended ticket was valid.
    return holder.ended in own.vouched and 0 < holder.recorded_at <= own.revision


def notice_fork(view: View, memory: Memory) -> Step | None:
    if view.fork is not None or not (found := evidence(view, memory)):
        return None
    fork = Fork(member=memory.member, peer=memory.peer, evidence=found)
    return SaveFork(fork, Reason.of("pair_forked", server=memory.peer, evidence=found))


def evidence(view: View, memory: Memory) -> str:
    """Return what shows that the histories of the two servers differ, or ""."""
    word, holder, peer = view.word, view.holder, memory.peer
    own = view.records.own if view.records else None
    if holder is not None and word is not None and word.holds:
        return f"both {view.me} and {peer} have taken the spare vote"
    # The member that is ahead may never serve a read then, so the two cannot be compared.
    if word is not None and word.holds and is_reverted(word, view.tickets):
        return f"{peer} uses the spare vote with an older state, as after a revert to a snapshot"
    if view.findings.histories is Histories.DIFFERENT:
        return f"the store members of {view.me} and {peer} have different data at the same revision"
    is_missing = view.records is not None and (
        own is None or own.record.holds != (holder and holder.id)
    )
    if holder is not None and holder.recorded and is_missing:
        return f"{view.me} has used the spare vote, but the store has no record of that"
    if word is not None and word.forked:
        return f"{peer} has found that its history differs from that of {view.me}"
    return ""
