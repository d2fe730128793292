"""Tracks since when each other server has been suspected or cut off, and this one unheard.

`AgentState` passes it each new heartbeat view.
"""

from collections.abc import Collection

from reconciler.decide.hearing import PeersView
from reconciler.decide.servers.membership import hears_too_few, is_heard_by_too_few


class Doubts:
    """Records since when each other server has been suspected of failure, on the local clock."""

    def __init__(self) -> None:
        self.suspected_at: dict[str, float] = {}
        self.deaf_at: dict[str, float] = {}
        self._view: PeersView | None = None

    def follow(self, view: PeersView, servers: Collection[str], now: float) -> None:
        """Update the start times of suspicions from a new heartbeat view.

        A short stall of the heartbeat daemon does not reset these times. Stalls are frequent on a
        busy server, so otherwise a silent peer would be tolerated forever.
        """
        if view is self._view or view.paused or not view.pulse_alive:
            return
        self._view, peers = view, view.peers.items()
        self.suspected_at = {
            name: self.suspected_at.get(name, now) for name, p in peers if p.suspect or p.silent
        }
        self.deaf_at = {
            name: self.deaf_at.get(name, now) for name, p in peers if hears_too_few(p, servers)
        }

    def begin_anew(self, now: float) -> None:
        """Restart all suspicion timers, because this server stalled and may have missed data."""
        self.suspected_at = dict.fromkeys(self.suspected_at, now)
        self.deaf_at = dict.fromkeys(self.deaf_at, now)


class Audience:
    """Records since when no majority has heard this server, whatever the stall tolerance."""

    def __init__(self, me: str) -> None:
        self._me = me
        self.lost_at: float | None = None
        self._view: PeersView | None = None

    def follow(self, view: PeersView, servers: Collection[str], now: float) -> None:
        if view is self._view or view.paused or not view.pulse_alive:
            return
        self._view = view
        peers = [peer for peer in view.peers.values() if not (peer.suspect or peer.silent)]
        if not peers:
            return  # a gap in their heartbeats tells nothing new
        if not is_heard_by_too_few(self._me, peers, servers):
            self.lost_at = None
        elif self.lost_at is None:
            self.lost_at = now
