"""Computes how long a server may be silent before it is fenced for missing heartbeats.

Invariant: no server is powered off for a silence within `stallTolerance`. The wait ends early only
if the server's own fence device reads *off*. A server that has rebooted needs no fence, because it
releases its groups itself.
"""

from reconciler.decide.servers.membership import fence_is_current, hears_majority, named_in_slot
from reconciler.decide.snapshot import Snapshot

CHALLENGE_RENEW_S = 5.0
SUSPECT_MISSES = 2
IDLE_SHARE = 0.75
"""The fraction of the session TTL for which a server without groups may be silent.

It must be below 1, because such a server is not fenced once its session has expired.
"""


def silent_since(snapshot: Snapshot, server: str) -> float:
    """Return the latest time at which the server may have been alive, as far as is known here."""
    peer = snapshot.peers.peers.get(server)
    heard_at = peer.heard_at if peer and peer.heard_at is not None else float("-inf")
    # A server that is no neighbour, or was never heard, has no useful time of its last heartbeat.
    missed_s = SUSPECT_MISSES * snapshot.specs.timing.heartbeat_interval
    return max(heard_at, snapshot.suspected_at.get(server, float("-inf")) - missed_s)


def tolerated_until(snapshot: Snapshot, server: str, since: float, *, idle: bool = False) -> float:
    """Return the time until which a fault of the server is tolerated as a temporary stall.

    `since` is the time at which the fault began.
    """
    timing = snapshot.specs.timing
    if not timing.stall_tolerance:
        return float("-inf")
    answer = snapshot.answers.get(server)
    if answer is not None and answer.seen_at > since:
        # It answered without sending heartbeats, so it may have been alive until the next
        # challenge.
        since = answer.seen_at + CHALLENGE_RENEW_S
    since = max(since, _could_answer_since(snapshot))
    return since + max(timing.stall_tolerance, IDLE_SHARE * timing.session_ttl if idle else 0.0)


def _could_answer_since(snapshot: Snapshot) -> float:
    """Return when the store became reachable again, if a majority's heartbeats are missing.

    One failed switch may have interrupted both the heartbeats and the store. Servers reconnect to
    the store over another network, some later than others. Before that, no server could prove that
    it was alive.
    """
    if hears_majority(snapshot):
        return float("-inf")
    is_away = snapshot.now - snapshot.proof_at > snapshot.specs.timing.stale_after
    return snapshot.now if is_away or snapshot.complete_since is None else snapshot.complete_since


def reads_off(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server's fence device has reported *off* since its heartbeats stopped."""
    return snapshot.read_off_at.get(server, float("-inf")) > silent_since(snapshot, server)


def lost_at(snapshot: Snapshot, server: str) -> float:
    """Return the time from which a silent server counts as lost, not just stalled."""
    tolerance = snapshot.specs.timing.stall_tolerance
    if not tolerance or named_in_slot(snapshot, server) or fence_is_current(snapshot, server):
        return float("-inf")
    return silent_since(snapshot, server) + tolerance
