"""Decides whether the store keeps its quorum without the etcd member of a server to be fenced."""

from collections.abc import Sequence

from reconciler.decide.snapshot import Snapshot, StoreMember

MEMBERS_FRESH_S = 1.0
MEMBER_LOST_S = 1.0


def quorum_unproven(snapshot: Snapshot, victim: str) -> str:
    """Explain why a fence must not begin; "" if a majority without `victim` has just responded."""
    others = [m for m in snapshot.store_members if m.server != victim]
    return _shortfall(snapshot, victim, sum(_answers_now(snapshot, m) for m in others))


def quorum_lost(snapshot: Snapshot, victim: str) -> str:
    """Explain why a requested fence must not go on; "" if it may, or if that is unknown.

    Cancelling an attempt delays the failover, so one slow response is not enough.
    """
    times = [m.answered_at for m in snapshot.store_members if m.answered_at is not None]
    if not any(_is_fresh(snapshot, m) for m in snapshot.store_members):
        return ""
    cutoff = max(times) - MEMBER_LOST_S
    others = [m for m in snapshot.store_members if m.server != victim]
    left = sum(m.missing_since is None or m.missing_since > cutoff for m in others)
    return _shortfall(snapshot, victim, left)


def still_missing(previous: Sequence[StoreMember], gap_s: float) -> dict[str, float]:
    """Return since when each member is missing, for a poll `gap_s` after the `previous` one."""
    if gap_s > MEMBER_LOST_S:
        return {}  # they may have been back in between
    return {m.server: m.missing_since for m in previous if m.missing_since is not None}


def _is_fresh(snapshot: Snapshot, member: StoreMember) -> bool:
    at = member.answered_at
    return at is not None and snapshot.now - at <= MEMBERS_FRESH_S + member.waited_s


def _shortfall(snapshot: Snapshot, victim: str, answering: int) -> str:
    if answering * 2 > len(snapshot.store_members):
        return ""
    text = f"fencing {victim} would lose the store's quorum"
    return f"{text} (other etcd members responding: {answering})"


def _answers_now(snapshot: Snapshot, member: StoreMember) -> bool:
    """Return whether the etcd member responded recently, and after its server's last outage.

    An older response does not count. Otherwise a second fence could rely for quorum on the member
    that the previous fence powered off.
    """
    at = member.answered_at
    if at is None or not _is_fresh(snapshot, member):
        return False
    fence, peer = snapshot.fences.get(member.server), snapshot.peers.peers.get(member.server)
    if fence is not None and fence.record.proves_off and fence.seen_at >= at:
        return False
    return peer is None or not peer.silent or peer.heard_at is None or at > peer.heard_at
