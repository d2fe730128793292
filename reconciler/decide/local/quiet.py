"""Detects when the agent can reuse its last decision, because no timer can change it.

`loops.act` then skips deciding until an input changes. When you add a time-dependent rule to
`decide_locally`, add a matching check to this module.
"""

from reconciler.decide.actions import Decision, Want
from reconciler.decide.servers.membership import session_proven
from reconciler.decide.servers.store_life import doubt
from reconciler.decide.snapshot import Snapshot


def is_quiet(snapshot: Snapshot, decision: Decision) -> bool:
    """Return whether `decision` remains valid as long as the agent keeps renewing its lease."""
    slot, pulse = snapshot.fence_slot, snapshot.peers
    is_busy = decision.effects or decision.prepare or decision.own_writes or decision.wake_at
    is_timed = snapshot.me in snapshot.holds or snapshot.now < pulse.stretched_until
    return (
        not (is_busy or is_timed)
        and (slot is None or slot.record.closed)
        and session_proven(snapshot)
        and doubt(snapshot) is None
        and all(want.want is Want.RUN for want in decision.local.values())
    )


def follows_calmly(snapshot: Snapshot) -> bool:
    """Return whether another server is the coordinator and shows no sign of failure."""
    holder = snapshot.coordinator
    peer = snapshot.peers.peers.get(holder.record.server) if holder else None
    return peer is not None and not (peer.suspect or peer.silent or peer.sees_silent)
