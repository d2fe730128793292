"""Chooses the peers that this server exchanges heartbeats with, under `heartbeatNeighbours`.

This module does no I/O. `process` calls `Neighbours.follow` after each evaluation of the peers. The
servers form a ring. While nothing changes, each server watches its nearest live servers on both
sides, and presumes that the others are unchanged. No decision relies on that presumption, because:

* whatever dies or is cut off, each remaining part of the ring has a server that misses a neighbour.
  It raises the alarm number. Whoever hears a higher number passes it on, and for a while all watch
  all. So suspicion, silence and majorities rest on direct heartbeats, as without neighbours;
* a server that is missed by anybody stays watched by all, and the ring closes around it;
* a server without a fresh proof from the store watches all, for its dead-man counts them;
* a heartbeat says whether its sender expects heartbeats, and who expects them gets them. Heartbeat
  daemons without this setting always expect them, so the servers need not agree on setting or ring.
"""

from reconciler.pulse.judge import Judge
from reconciler.pulse.ring import nearest

_ALARM_DETECTIONS = 10  # how long all are watched, in detection times
_NEVER = float("-inf")


class Neighbours:
    """The peers with which this server exchanges heartbeats.

    `expected` are the peers that this server currently asks for heartbeats. `near` are those that
    it always asks. `recipients` are the peers to which it sends heartbeats. `alarm` is the alarm
    number that these heartbeats carry.
    """

    def __init__(self) -> None:
        self.alarm = 0
        self.near: frozenset[str] = frozenset()
        self.expected: frozenset[str] = frozenset()
        self.recipients: frozenset[str] = frozenset()
        self.due = _NEVER  # when to call `follow` again, if nothing is judged until then
        self._alarm_at = self._all_until = _NEVER
        self._doubts: object = None
        self._own: object = None
        self._leaving: dict[str, float] = {}

    def greet(self) -> None:
        """Exchange heartbeats with all peers for a while, so that they learn of new cluster keys.

        This takes effect at the next call of the method `follow`.
        """
        self._own, self.due = None, _NEVER

    def follow(self, judge: Judge, count: int, now: float, *, is_proven: bool) -> None:
        """Select the peers from which to expect heartbeats, and pass them to `judge`.

        `count` is the number of neighbours to select; 0 selects all peers. `is_proven` means that
        the agent is running and that the store has recently confirmed its session.
        """
        everybody, before = frozenset(judge.peers), self.expected
        self.near = self.expected = everybody
        if count:
            self._follow_alarm(judge, now, is_proven=is_proven)
            self.near = _nearest(judge, count)
            if is_proven and now >= self._all_until:
                self.expected = self.near | _doubtful(judge)
        watched = self.expected | {name for name, peer in judge.peers.items() if peer.expects}
        judge.watch(watched, now)
        # A peer misses our heartbeats until it has read that we expect none, so say it repeatedly.
        self._leaving |= dict.fromkeys(before - self.expected, now + 2 * judge.settings.detection)
        self._leaving = {name: until for name, until in self._leaving.items() if until > now}
        self.recipients = watched.union(self._leaving)
        ends = (self._all_until, *self._leaving.values())
        self.due = min((at for at in ends if at > now), default=float("inf"))

    def _follow_alarm(self, judge: Judge, now: float, *, is_proven: bool) -> None:
        lasts = _ALARM_DETECTIONS * judge.settings.detection
        if judge.alarm > self.alarm:
            self.alarm, self._alarm_at = judge.alarm, now
        doubts = [(name, p.suspect, p.silent) for name, p in judge.peers.items()]
        if doubts != self._doubts and now >= self._alarm_at + lasts / 2:
            self.alarm, self._alarm_at = self.alarm + 1, now
        since = self._alarm_at if is_proven == self._own else now  # all must learn our new state
        self._doubts, self._own = doubts, is_proven
        self._all_until = max(self._all_until, since + lasts)


def _doubtful(judge: Judge) -> set[str]:
    """Return the peers from which we or other servers are missing heartbeats.

    The alarm number alone would not reveal all of them. An older heartbeat daemon raises no alarm,
    and this daemon may have been paused during an alarm.
    """
    reports = {peer.suspect_there for peer in judge.peers.values() if not peer.suspect}
    missed = frozenset[str]().union(*reports)
    return {name for name, peer in judge.peers.items() if name in missed or not peer.is_known}


def _nearest(judge: Judge, count: int) -> frozenset[str]:
    """Return the nearest live peers in the ring, and peers that share a disk or serial line."""
    settings = judge.settings
    heard = [name for name, peer in judge.peers.items() if not peer.silent]
    wired = [name for name, paths in settings.peers.items() if settings.intervals.keys() & paths]
    return nearest(settings.server, heard, count).union(wired)
