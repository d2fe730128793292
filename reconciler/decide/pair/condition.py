"""Describes the state of a pair for commands that run while the store has no quorum."""

from reconciler.decide.actions import Advice
from reconciler.decide.pair import history, shot
from reconciler.decide.pair.files import Condition, Fork, Holder, Memory, Request, RequestKind
from reconciler.decide.pair.view import Member, View
from reconciler.decide.snapshot import LocalProbe


def condition(view: View, memory: Memory) -> tuple[Condition, Advice]:
    """Return the state of the pair. The advice names a command only if an operator must act."""
    me, peer = view.me, memory.peer
    if view.fork is not None:
        return Condition.FORKED, shot.fork_advice(view.fork.evidence, peer)
    if view.finds_store_full and (view.hears_peer or view.holder is not None):
        return Condition.NO_QUORUM, _full_store_advice(view, memory)
    if view.holder is not None:
        if view.spare_problem:
            text = f"{me} cannot start the spare member: {view.spare_problem}"
            return Condition.NO_SPARE, Advice(text, "clusterctl doctor")
        is_overdue = view.now - max(view.store_at, view.took_at) > view.timing.dead_man
        if is_overdue and not view.only_reads_store:
            text = f"{me} has the spare vote, but its member and the spare form no quorum"
            command = "systemctl status clusterctl-etcd clusterctl-spare"
            return Condition.NO_QUORUM, Advice(text, command)
        return Condition.HOLDING, Advice(f"{me} has the spare vote until {peer} is back", "")
    if history.awaits_holder(view) and view.findings.peer is Member.ANSWERS:
        text = (
            f"{me} waits for heartbeats from {peer}, which has the spare vote; check the heartbeat "
            "networks between the servers"
        )
        is_late = view.now - view.heard_since > view.timing.dead_man
        return Condition.NOT_CURRENT, Advice(text, "clusterctl doctor" if is_late else "")
    if not view.hears_peer and not view.has_store:
        return _without_peer(view, memory)
    if memory.yielded:
        return Condition.YIELDED, Advice(f"{me} has yielded the spare vote to {peer}", "")
    # A peer that has just returned needs time to give the store its quorum.
    if view.now - max(view.store_at, view.heard_since) > view.timing.dead_man:
        if view.findings.own is Member.ABSENT:
            return Condition.NO_QUORUM, shot.no_member_advice(me)
        if history.is_unchecked(view):
            text = (
                f"{me} waits, because it cannot compare its history with that of {peer}; check "
                f"that it reaches the client port of the store member on {peer}"
            )
            return Condition.NOT_CURRENT, Advice(text, "clusterctl doctor")
        if view.only_reads_store:
            text = f"{me} can read the store, but may not create a session in it"
            return Condition.WAITING, Advice(text, "")
        text = f"{peer} sends heartbeats, but the store has no quorum; check its member and agent"
        return Condition.NO_QUORUM, Advice(text, f"clusterctl fence {peer}")
    if memory.armed:
        return Condition.ARMED, Advice(f"{me} can take the spare vote if {peer} fails", "")
    return Condition.UNARMED, Advice(f"{me} waits for {peer} to confirm that it is up to date", "")


def condition_after_boot(
    me: str, peer: str, holder: Holder | None, fork: Fork | None
) -> tuple[Condition, Advice]:
    """Return the state of a server that has not read the store since it booted."""
    if fork is not None:
        return Condition.FORKED, shot.fork_advice(fork.evidence, peer)
    if holder is not None:
        text = f"{me} has the spare vote, and waits for its store member and the spare to start"
        return Condition.HOLDING, Advice(text, "systemctl status clusterctl-etcd clusterctl-spare")
    return Condition.NOT_CURRENT, shot.not_current_advice(me, peer)


def _full_store_advice(view: View, memory: Memory) -> Advice:
    """Say how to repair the store. That needs both servers, and must run beside an awake spare."""
    me, peer = view.me, memory.peer
    text = f"the store is full, so {me} cannot create a session in it"
    if view.peers.pulse_alive and not view.hears_peer:
        text = f"the store is full, so {me} has no session; a repair needs {peer}, which is silent"
    elif memory.yielded or (view.word is not None and view.word.holds):
        return Advice(text, f"on {peer}: clusterctl store repair")
    return Advice(text, "clusterctl store repair")


def _without_peer(view: View, memory: Memory) -> tuple[Condition, Advice]:
    peer, attempts = memory.peer, view.attempts
    if (doubt := _lasting_doubt(view, peer)) and not attempts.running:
        command = "clusterctl doctor" if view.only_reads_store else f"clusterctl fence {peer}"
        advice = Advice(doubt, command)
        return shot.why_unable(view, memory) or (Condition.NO_QUORUM, advice)
    if view.now < shot.due_at(view) and not attempts.running and not attempts.failed:
        return Condition.WAITING, Advice(f"{peer} is silent, which may be a short stall", "")
    if attempts.failed and (found := shot.why_unable(view, memory)) is None:
        text = f"fencing {peer} failed: {attempts.detail}; if you are certain that {peer} is off"
        return Condition.FENCE_FAILED, Advice(text, f"clusterctl fence confirm {peer}")
    if (found := shot.obstacle(view, memory)) is not None and not attempts.running:
        return found
    if shot.is_about_to_reset(view) and not attempts.running:
        text = f"{view.me} does not fence {peer} while its own watchdog may be about to reset it"
        return Condition.WAITING, Advice(text, "")
    return Condition.FENCING, Advice(f"{view.me} is fencing {peer}", "")


def _lasting_doubt(view: View, peer: str) -> str:
    """Explain why the peer does not count as lost, long after the store was; "" if it does."""
    if view.now - view.store_at <= view.timing.dead_man:
        return ""
    if not view.peers.pulse_alive:
        return f"the heartbeat daemon of {view.me} does not work, so {peer} is not fenced"
    if view.has_probed and view.findings.peer is Member.ANSWERS:
        return (
            f"{peer} sends no heartbeats, but its store member answers, so it is not fenced; "
            "check the networks between the servers"
        )
    return ""


def refusal(
    view: View, memory: Memory, request: Request, probe: LocalProbe | None = None
) -> Advice | None:
    """Explain why an operator's request on this server is refused; None if it is carried out."""
    peer, status = memory.peer, "clusterctl status"
    if request.server != peer:
        return Advice(f"without the store, {view.me} can only fence {peer}", status)
    if view.holder is not None:
        return Advice(f"{view.me} already has the spare vote", status)
    if request.peer_boot != memory.peer_boot:
        return Advice(f"{peer} has started again in the meantime", status)
    if (found := shot.why_unable(view, memory)) is not None:
        return found[1]
    if view.orders is None:
        return Advice(f"{view.me} has no copy of the specs of {peer}", status)
    if request.kind is RequestKind.FENCE:
        return None
    if not shot.is_peer_lost(view):
        return Advice(f"{peer} is not silent on every heartbeat path", status)
    if view.findings.peer is Member.ANSWERS:
        return Advice(f"the store member on {peer} still answers", status)
    if probe is not None and probe.error:
        return Advice(f"cannot check whether its addresses still answer: {probe.error}", status)
    if probe is not None and probe.answered:
        address, mac = min(probe.answered.items())
        return Advice(f"{address} still answers from {mac}", status)
    return None
