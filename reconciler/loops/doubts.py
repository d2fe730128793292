"""Remembers since when other servers are suspected or hear no majority. `AgentState` feeds it."""

from collections.abc import Collection

from reconciler.decide.hearing import PeersView
from reconciler.decide.servers.membership import hears_too_few


class Doubts:
    """The beginnings of present doubts, on this server's clock."""

    def __init__(self) -> None:
        self.suspected_at: dict[str, float] = {}
        self.deaf_at: dict[str, float] = {}
        self._view: PeersView | None = None

    def follow(self, view: PeersView, servers: Collection[str], now: float) -> None:
        """Take a view in.

        A short pause of the pulse changes nothing: on a busy server one follows the other, and no
        tolerance would ever end.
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
        """Count from now, because this server stood still and may have missed signs of life."""
        self.suspected_at = dict.fromkeys(self.suspected_at, now)
        self.deaf_at = dict.fromkeys(self.deaf_at, now)
