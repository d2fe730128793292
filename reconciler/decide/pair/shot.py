"""Decides when a server of a pair fences its peer without the store.

Being armed replaces the session and the fence slot. Asking the peer's store member directly
replaces the challenge. The delays only choose the winner of a partition: safety does not depend on
them, because two servers cannot both read each other as off.
"""

from reconciler.decide.actions import Advice
from reconciler.decide.fencing.execution import NOT_SENT
from reconciler.decide.pair.files import Condition, Memory, Orders
from reconciler.decide.pair.steps import Shoot, Step
from reconciler.decide.pair.view import NEVER, Member, View

MEMBERS_FRESH_S = 1.0
MAILBOX_LATE_S = 1.0
FIRST_BACKOFF_S = 5.0
MAX_BACKOFF_S = 60.0


def shoot(view: View, memory: Memory) -> Step | None:
    orders = view.orders
    if orders is None or not is_peer_lost(view) or view.attempts.running:
        return None
    if is_about_to_reset(view):
        return None  # nobody would be left
    if obstacle(view, memory) is not None or view.now < retry_at(view, orders):
        return None
    if not _member_is_silent(view) or not (is_off(view) or _is_due(view)):
        return None
    level = orders.levels[view.attempts.failed % len(orders.levels)]
    return Shoot(level, 0.0 if is_off(view) else orders.fence_delay_s * rank(view, memory, orders))


def is_about_to_reset(view: View) -> bool:
    """Return whether this server has found a poison pill, or cannot read its mailbox."""
    peers = view.peers
    read_at, due = peers.mailbox_read_at, peers.mailbox_due_at
    is_lost_with_peer = read_at is not None and read_at < silent_since(view) + view.timing.silence
    is_late = due is not None and view.now - due > MAILBOX_LATE_S
    return peers.condemned or is_lost_with_peer or is_late


def is_peer_lost(view: View) -> bool:
    """Return whether the peer is silent, and the store therefore needs the spare."""
    peer, peers = view.peer, view.peers
    is_late = peers.paused or peers.late_ms / 1000 > view.timing.heartbeat_interval
    can_judge = peers.pulse_alive and not is_late
    return view.holder is None and peer is not None and peer.silent and can_judge


def silent_since(view: View) -> float:
    heard_at = view.peer.heard_at if view.peer else None
    return max(NEVER if heard_at is None else heard_at, view.quiet_since)


def due_at(view: View) -> float:
    """Return when the peer's silence is no longer tolerated as a stall."""
    timing, since = view.timing, silent_since(view)
    due = since + timing.stall_tolerance
    if view.store_at <= since + timing.silence:
        return due
    # The store still had its quorum, so the peer's member was alive then.
    return max(due, view.store_at + max(timing.stall_tolerance, 2 * timing.session_renewal))


def _is_due(view: View) -> bool:
    return view.now >= due_at(view) and view.has_probed


def is_off(view: View) -> bool:
    """Return whether the peer's device reads *off*, so that the first attempt need not wait."""
    return view.read_off_at > silent_since(view) and not view.attempts.failed


def _member_is_silent(view: View) -> bool:
    found = view.findings
    is_fresh = view.now - found.members_at <= MEMBERS_FRESH_S + view.timing.challenge_timeout
    return is_fresh and found.members_at > silent_since(view) and found.peer is not Member.ANSWERS


def rank(view: View, memory: Memory, orders: Orders) -> int:
    """Return how many fence delays this server waits, so that the better server shoots first."""
    is_second = (-orders.groups, view.me) > (-orders.peer_groups, memory.peer)
    is_cut_off = view.findings.reaches_targets is False
    return is_second + 2 * is_cut_off + 4 * (view.findings.own is not Member.ANSWERS)


def retry_at(view: View, orders: Orders) -> float:
    """Return when the next attempt is due. Each level is tried once between two backoffs."""
    rounds, rest = divmod(view.attempts.failed, len(orders.levels))
    if rest or not rounds:
        return NEVER
    return view.attempts.failed_at + min(MAX_BACKOFF_S, FIRST_BACKOFF_S * 2.0 ** min(rounds - 1, 8))


def why_unable(view: View, memory: Memory) -> tuple[Condition, Advice] | None:
    """Explain why even a proof would not let this server take the vote; None if it would."""
    me, peer = view.me, memory.peer
    if view.fork is not None:
        return Condition.FORKED, fork_advice(view.fork.evidence, peer)
    if not memory.armed:
        return Condition.NOT_CURRENT, not_current_advice(me, peer)
    if view.spare_problem:
        text = f"{me} cannot start the spare member: {view.spare_problem}; start {peer}"
        return Condition.NO_SPARE, Advice(text, "clusterctl doctor")
    if view.findings.own is Member.ABSENT:
        return Condition.NO_QUORUM, no_member_advice(me)
    return None


def obstacle(view: View, memory: Memory) -> tuple[Condition, Advice] | None:
    """Explain why this server must not fence its peer automatically; None if it may."""
    orders, peer = view.orders, memory.peer
    if (found := why_unable(view, memory)) is not None:
        return found
    by_hand = f"clusterctl fence {peer}"
    if orders is None or not orders.levels:
        text = f"no fence device of {peer} has passed a drill, so none is used automatically"
        return Condition.NOT_DRILLED, Advice(text, by_hand)
    if orders.spared and orders.stopped:
        text = f"{peer} is not fenced while the cluster is stopped"
        return Condition.PAUSED, Advice(text, by_hand)
    if orders.spared:
        return Condition.PAUSED, Advice(f"{peer} is not fenced in maintenance mode", by_hand)
    if may_have_missed_changes(view):
        text = (
            f"the agent of {view.me} was away from the store before {peer} fell silent, so it "
            "cannot tell whether maintenance mode is on"
        )
        return Condition.PAUSED, Advice(text, by_hand)
    if orders.leaving:
        text = f"{view.me} is shutting down, so it does not fence {peer}"
        return Condition.PAUSED, Advice(text, by_hand)
    return None


def may_have_missed_changes(view: View) -> bool:
    """Return whether the store may have worked for long after this server last heard from it."""
    peer, is_read = view.peer, view.records is not None
    if peer is None or peer.heard_at is None or (is_read and peer.store != "quorum"):
        return False
    # An agent that started without the store has the orders of its predecessor.
    known_at = view.store_at if is_read else view.peers.proven_at
    return known_at is None or peer.heard_at - known_at > view.timing.dead_man


def why_called_off(view: View, began: Memory, level: int | None) -> str:
    """Explain why a fence that began with this memory must send no command; "" if it may.

    `level` is None if an operator asked for the fence.
    """
    memory = view.memory
    if memory is None or view.holder is not None or not memory.armed:
        return f"{NOT_SENT}: {view.me} no longer needs or may take the spare vote"
    if (memory.ticket, memory.vouched) != (began.ticket, began.vouched):
        return f"{NOT_SENT}: {memory.peer} is back"
    if level is None:
        return ""
    if (found := obstacle(view, memory)) is not None:
        return f"{NOT_SENT}: {found[1].text}"
    if view.orders is None or level not in view.orders.levels:
        return f"{NOT_SENT}: the fence device of {memory.peer} has changed"
    if view.hears_peer or view.findings.peer is Member.ANSWERS:
        return f"{NOT_SENT}: {memory.peer} is heard again"
    if is_about_to_reset(view):
        return f"{NOT_SENT}: the watchdog of {view.me} is about to reset it"
    return ""


def not_current_advice(me: str, peer: str) -> Advice:
    """Return the advice for a server that may be stale. Its peer may be running all groups."""
    text = (
        f"{me} cannot tell whether {peer} has newer data, so it waits; start {peer}, or check the "
        f"network and clusterctl-etcd on both servers. Only if {peer} is powered off and lost for "
        "good, give up the writes that it may have"
    )
    return Advice(text, _recover(peer))


def no_member_advice(me: str) -> Advice:
    return Advice(f"the store member of {me} is not running", "systemctl status clusterctl-etcd")


def fork_advice(evidence: str, peer: str = "SERVER") -> Advice:
    """Return how to end a fork. Without `peer`, the advice is the same on both servers."""
    text = (
        f"the pair has forked: {evidence}. Both servers stop all groups and keep their data. "
        f"Choose the copy to keep. To give up that of {peer}: power off {peer}, recover the "
        "store on the other server and run `mirror promote` there; then start "
        f"{peer}, run `cluster join --discard-store` on it, and `mirror discard`"
    )
    return Advice(text, _recover(peer))


def _recover(peer: str) -> str:
    return f"clusterctl store recover --lost {peer} --accept-data-loss"
