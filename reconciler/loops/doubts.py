"""Tracks since when other servers have been suspected or cut off, and when this one was heard.

`AgentState` passes it each new heartbeat view.
"""

from collections.abc import Collection

from reconciler.decide.hearing import PeersView
from reconciler.decide.servers.membership import hears_too_few, is_heard_by_majority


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
    """Records when a majority last reported that it hears this server."""

    def __init__(self, me: str, now: float) -> None:
        self._me, self.heard_at = me, now  # a new agent first needs a view
        self._view: PeersView | None = None
        self._is_heard = False

    def follow(self, view: PeersView, servers: Collection[str], now: float) -> None:
        if view is not self._view:
            self._view, self._is_heard = view, is_heard_by_majority(view, self._me, servers)
        if self._is_heard:
            self.heard_at = now
