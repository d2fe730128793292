"""Decides from heartbeats which servers are alive, suspect (late) or silent (timed out).

This module uses no clock and no socket; `process` passes it times and heartbeats.

Times are CLOCK_MONOTONIC seconds. Three rules keep it from blaming the wrong server:

* a heartbeat counts from the moment when the kernel received it, and the judge waits until all
  received ones were read;
* after a pause of our own process (a tick late by more than one interval) nobody is blamed until a
  full detection time has passed again;
* a new start of a peer's heartbeat daemon counts only once it has echoed our own start id. So a
  recording from before our start proves nothing, and an earlier start of a peer is never accepted
  again.
"""

from collections import Counter, deque
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, field, replace

from reconciler.pulse.packet import Heartbeat

SUSPECT_MISSES = 2
_RETIRED_STARTS = 64  # remembered earlier starts of one peer
_ROUNDING = 1e-6
_TICK_JITTER = 0.25  # of an interval


@dataclass(frozen=True, slots=True)
class Settings:
    """The heartbeats to expect from the other servers.

    `peers` maps each other server to the names of its paths. `interval` is in seconds. `intervals`
    has the longer intervals of slower paths, such as a serial line or a disk.
    """

    cluster: str
    server: str
    interval: float
    misses: int
    peers: Mapping[str, tuple[str, ...]]
    intervals: Mapping[str, float] = field(default_factory=dict)

    @property
    def detection(self) -> float:
        """Seconds without any heartbeat after which a peer is silent on every path."""
        return max((self.interval, *self.intervals.values())) * self.misses

    def interval_of(self, path: str) -> float:
        return self.intervals.get(path, self.interval)

    def slower(self, other: "Settings") -> "Settings":
        """Return settings with the slower timing of these settings and `other`.

        The slower timing ensures that no peer is declared silent too early.
        """
        slow = {
            path: max(every, other.intervals.get(path, every))
            for path, every in self.intervals.items()
        }
        interval, misses = max(self.interval, other.interval), max(self.misses, other.misses)
        return replace(self, interval=interval, misses=misses, intervals=slow)


@dataclass(slots=True)
class Peer:
    """The heartbeat state of one peer. `since` is when we began to expect heartbeats from it."""

    since: float
    heard: dict[str, float | None]
    sequence: dict[str, int] = field(default_factory=dict)
    newest_sequence: int = -1
    boot_id: str | None = None
    keys: tuple[str, ...] = ()  # ids of the cluster keys that the peer holds
    start: str | None = None
    claimed_start: str | None = None  # newest start seen, proven or not; we echo it
    retired: deque[str] = field(default_factory=lambda: deque(maxlen=_RETIRED_STARTS))
    answered_at: float = float("-inf")
    silent_there: frozenset[str] = frozenset()
    suspect_there: frozenset[str] = frozenset()
    store: str = "unknown"
    agent_alive: bool | None = None
    generation: int = 0
    pair: str = ""
    missed: dict[str, int] = field(default_factory=dict)
    suspect: bool = False
    silent: bool = False
    expects: bool = True  # whether it expects our heartbeats
    watched: bool = True  # if not, it misses nothing; see `neighbours`
    answer_due: float | None = None  # set from when it is watched again until it is heard
    usual: dict[str, Heartbeat] = field(default_factory=dict)  # by path: what would be no news

    @property
    def is_known(self) -> bool:
        """Whether the peer's daemon instance is verified, and none of its heartbeats is overdue."""
        is_proven = self.start is not None and self.start == self.claimed_start
        return is_proven and not self.suspect and self.answer_due is None

    @property
    def heard_at(self) -> float | None:
        return max((at for at in self.heard.values() if at is not None), default=None)


@dataclass(frozen=True, slots=True)
class Heard:
    """The result of processing one heartbeat.

    `refused` is the reason why the heartbeat was ignored, or None. `answer` means that the sender
    should get a heartbeat at once. It has restarted, and needs our reply to prove that its
    heartbeats are not replayed.
    """

    refused: str | None
    answer: bool = False


_COUNTED = Heard(None)


class Judge:
    """Tracks the heartbeats of all peers, and decides which peers are suspect or silent.

    `own_start` is the random id that this heartbeat daemon chose when it started.
    """

    def __init__(self, settings: Settings, own_start: str, now: float) -> None:
        self.settings = settings
        self.own_start = own_start
        self.refusals: Counter[str] = Counter()
        self.pauses = 0
        self.alarm = 0  # the highest alarm number heard
        self.judgements = 0
        self._resumed_at = self._grace_since = now
        self._late: deque[tuple[float, float]] = deque()
        self._dirty = True
        self._due = now
        # For each path in time: its peer's arrivals, its name, and after how long it is late. None
        # while a judgement may change without any of them being late.
        self._in_time: list[tuple[dict[str, float | None], str, float]] | None = None
        self._seen: object = None
        self.peers: dict[str, Peer] = {}
        self.configure(settings, now)

    def configure(self, settings: Settings, now: float) -> None:
        """Apply new heartbeat settings, keeping the state of the peers and paths that remain."""
        kept = self.peers
        self.peers = {}
        for name, paths in settings.peers.items():
            peer = kept.get(name) or Peer(since=now, heard={})
            peer.heard = {path: peer.heard.get(path) for path in paths}
            peer.sequence = {p: n for p, n in peer.sequence.items() if p in peer.heard}
            peer.usual = {}
            self.peers[name] = peer
        self.settings = settings
        self._dirty = True

    def watch(self, names: Container[str], now: float) -> None:
        """Expect heartbeats only from the peers in `names`.

        A peer that is added again gets one extra interval before it is suspected, because it must
        first learn that we expect its heartbeats. It gets no extra time when this server counts its
        own majority. There it is treated as if it had been lost together with a neighbour that is
        suspected now.
        """
        interval, misses = self.settings.interval, self.settings.misses
        for name, peer in self.peers.items():
            if peer.watched != (name in names):
                peer.watched, peer.usual, self._dirty = not peer.watched, {}, True
                if peer.watched:
                    peer.since = now + interval
                    peer.answer_due = now + (misses - SUSPECT_MISSES - _TICK_JITTER) * interval

    # -- arrivals -------------------------------------------------------------------------------

    def hear_again(self, content: Heartbeat, sequence: int, path: str, at: float) -> Heard:
        """Process a heartbeat like `hear`, but faster if only its sequence number has changed."""
        peer = self.peers.get(content.sender)
        if peer and peer.usual.get(path) is content and sequence > peer.sequence[path]:
            peer.sequence[path] = sequence
            if sequence > peer.newest_sequence:
                peer.newest_sequence = sequence
            if at > (peer.heard[path] or 0.0):
                peer.heard[path] = at
            return _COUNTED
        beat = content if content.sequence == sequence else replace(content, sequence=sequence)
        heard = self.hear(beat, path, at)
        if peer:
            if heard.refused is None:
                peer.usual[path] = content
            peer.usual = {name: one for name, one in peer.usual.items() if _is_unchanged(peer, one)}
        return heard

    def hear(self, beat: Heartbeat, path: str, at: float) -> Heard:
        """Process one authenticated heartbeat that arrived on `path` at the time `at`."""
        refused = self._addressed_wrongly(beat, path)
        if refused is not None:
            return self._refuse(refused)
        peer = self.peers[beat.sender]
        if beat.start in peer.retired:
            return self._refuse("replayed")
        answer = self._claim(peer, beat.start, at)
        if beat.start != peer.start or beat.boot_id != peer.boot_id:
            if beat.echo != self.own_start:
                self._refuse("unproven")
                return Heard("unproven", answer)
            self._adopt(peer, beat)
        if beat.sequence <= peer.sequence.get(path, -1):
            return self._refuse("replayed")
        peer.sequence[path] = beat.sequence
        if beat.keys != peer.keys or beat.alarm > self.alarm or peer.answer_due is not None:
            peer.keys, peer.answer_due, self._dirty = beat.keys, None, True
            self.alarm = max(self.alarm, beat.alarm)
        peer.heard[path] = max(at, peer.heard[path] or at)
        if peer.suspect or peer.missed.get(path, 0) >= self.settings.misses:
            self._dirty = True
        if beat.sequence > peer.newest_sequence:
            peer.newest_sequence = beat.sequence
            self._take_report(peer, beat)
        return Heard(None, answer) if answer else _COUNTED

    def _addressed_wrongly(self, beat: Heartbeat, path: str) -> str | None:
        if beat.cluster != self.settings.cluster:
            return "other-cluster"
        if beat.to != self.settings.server or beat.path != path:
            return "not-for-us"
        peer = self.peers.get(beat.sender)
        return "unknown-sender" if peer is None or path not in peer.heard else None

    def _refuse(self, reason: str) -> Heard:
        self.refusals[reason] += 1
        return Heard(reason)

    def _claim(self, peer: Peer, start: str, at: float) -> bool:
        if start == peer.claimed_start:
            return False
        peer.claimed_start, self._dirty = start, True
        # Limit the answers, so that a recording played in a loop cannot make us flood the network.
        if at - peer.answered_at < self.settings.interval / 2:
            return False
        peer.answered_at = at
        return True

    def _adopt(self, peer: Peer, beat: Heartbeat) -> None:
        if peer.start is not None and peer.start != beat.start:
            peer.retired.append(peer.start)
        peer.start, peer.boot_id = beat.start, beat.boot_id
        peer.sequence, peer.newest_sequence = {}, -1
        self._dirty = True

    def _take_report(self, peer: Peer, beat: Heartbeat) -> None:
        if not _is_unchanged(peer, beat):
            peer.silent_there, peer.suspect_there = beat.silent, beat.suspect
            peer.store, peer.agent_alive, peer.expects = beat.store, beat.agent_alive, beat.expects
            peer.generation, peer.pair = beat.generation, beat.pair
            self._dirty = True

    # -- our own lateness -----------------------------------------------------------------------

    def woke(self, now: float, due: float) -> None:
        """Record that a timer tick was due at `due` and ran at `now`.

        A delay of more than one interval counts as a pause of this process.
        """
        late = max(0.0, now - due)
        self._late.append((now, late))
        if late > self.settings.interval:
            self.pauses += 1
            if due > self._resumed_at + self.settings.detection:
                self._grace_since = now
            self._resumed_at = now
            self._dirty = True

    def late(self, now: float) -> float:
        """Return this daemon's longest tick delay in the last detection period, in seconds."""
        while self._late and self._late[0][0] < now - self.settings.detection:
            self._late.popleft()
        return max((late for _, late in self._late), default=0.0)

    def in_grace(self, now: float) -> bool:
        """Return whether we have just started or were paused, so no peer may be suspected."""
        return now + _ROUNDING < self._resumed_at + self.settings.detection

    def paused(self, now: float) -> bool:
        """Return whether this daemon was paused too recently to suspect any peer yet."""
        return self.pauses > 0 and self.in_grace(now)

    # -- judgement ------------------------------------------------------------------------------

    def judge(self, now: float) -> bool:
        """Decide for each peer whether it is heard, suspect or silent at the time `now`.

        Every heartbeat received before `now` must have been processed. Return True if something has
        changed that must be reported.
        """
        if not self._dirty and now + _ROUNDING < self._due:
            return False
        self._dirty = False
        self.judgements += 1
        grace = self.in_grace(now)
        for peer in self.peers.values():
            peer.missed = {path: self._missed(peer, path, now) for path in peer.heard}
            fewest = min(peer.missed.values(), default=0)
            peer.suspect = not grace and fewest >= min(SUSPECT_MISSES, self.settings.misses)
            peer.silent = not grace and fewest >= self.settings.misses
            if peer.suspect or max(peer.missed.values(), default=0) >= self.settings.misses:
                peer.usual = {}  # its next heartbeat may be news
        self._due = self._next_due(now)
        self._in_time = None if grace else self._paths_in_time()
        seen = self._signature(now)
        changed, self._seen = seen != self._seen, seen
        return changed

    def _paths_in_time(self) -> list[tuple[dict[str, float | None], str, float]] | None:
        late, found = min(SUSPECT_MISSES, self.settings.misses), []
        for peer in self.peers.values():
            for path, missed in peer.missed.items():
                if not peer.watched or missed >= self.settings.misses:
                    continue
                if missed >= late or peer.heard[path] != self._reference(peer, path):
                    return None
                found.append((peer.heard, path, late * self.settings.interval_of(path)))
        return found

    def postpone(self) -> None:
        """Postpone the next evaluation of the peers until a heartbeat can be late.

        This applies only if every path was either on time or silent. An earlier evaluation would
        give the same result, so the process need not wake up for it.
        """
        if self._in_time and not self._dirty:
            self._due = min([(heard[path] or 0.0) + late for heard, path, late in self._in_time])

    def next_due(self) -> float:
        """Return the next time at which a peer becomes suspect or silent without a heartbeat."""
        return self._due

    @property
    def is_calm(self) -> bool:
        """Whether every peer is verified and sends heartbeats, and no peer suspects another."""
        return all(
            peer.is_known and not peer.suspect_there and not peer.silent_there
            for peer in self.peers.values()
        )

    def missed(self, name: str, path: str, now: float) -> int:
        """Return how many heartbeats of this peer are missing on this path at `now`."""
        return self._missed(self.peers[name], path, now)

    def hears_majority(self, now: float) -> bool | None:
        """Return whether we hear a majority of all servers, ourselves included.

        None means unknown.
        """
        if self.in_grace(now):
            return None
        heard = 1 + len(self._counted(now))
        return heard >= (len(self.peers) + 1) // 2 + 1

    def is_linked(self, now: float) -> bool | None:
        """Return whether a majority of the servers and this one hear each other.

        None means unknown.
        """
        if self.in_grace(now):
            return None
        me = self.settings.server
        both = 1 + sum(me not in peer.silent_there for peer in self._counted(now))
        return both >= (len(self.peers) + 1) // 2 + 1

    def _counted(self, now: float) -> list[Peer]:
        return [
            peer
            for peer in self.peers.values()
            if not peer.silent and (peer.answer_due is None or now + _ROUNDING < peer.answer_due)
        ]

    def despite_pauses(self, now: float) -> tuple[bool | None, bool | None]:
        """Return whether a majority is heard, and whether it hears us, even during repeated stalls.

        A stalling process suspects no peer, but must still detect that it is isolated. It uses the
        kernel's arrival times for that. The second value is never True during such stalls.
        """
        within, me = self.settings.detection, self.settings.server
        if not self.in_grace(now) or now - self._grace_since < within:
            return self.hears_majority(now), self.is_linked(now)
        peers, needed = self.peers.values(), (len(self.peers) + 1) // 2
        heard = [p for p in peers if not p.watched or now - (p.heard_at or 0.0) < within]
        both = sum(me not in peer.silent_there for peer in heard)
        return len(heard) >= needed, None if both >= needed else False

    def is_storeless(self, own_store: str) -> bool:
        """Return whether this server and all peers that it hears report that etcd has no quorum."""
        heard = [peer.store for peer in self.peers.values() if not peer.silent]
        return {own_store, *heard} == {"no-quorum"}

    def _reference(self, peer: Peer, path: str) -> float:
        heard = peer.heard[path]
        expected = max(peer.since, self._resumed_at)
        return expected if heard is None else max(heard, expected)

    def _missed(self, peer: Peer, path: str, now: float) -> int:
        if not peer.watched:
            return 0
        quiet = now - self._reference(peer, path)
        return max(0, int((quiet + _ROUNDING) / self.settings.interval_of(path)))

    def _thresholds(self) -> Iterator[float]:
        for peer in self.peers.values():
            if not peer.watched:
                continue
            if peer.answer_due is not None:
                yield peer.answer_due
            suspect_at = []
            for path in peer.heard:
                reference, interval = self._reference(peer, path), self.settings.interval_of(path)
                yield reference + interval * self.settings.misses
                suspect_at.append(reference + SUSPECT_MISSES * interval)
            if suspect_at:
                yield max(suspect_at)

    def _next_due(self, now: float) -> float:
        later = [at for at in self._thresholds() if at > now + _ROUNDING]
        if self.in_grace(now):
            later.append(self._resumed_at + self.settings.detection)
        return min(later, default=now + self.settings.interval)

    def _signature(self, now: float) -> object:
        return (
            self.paused(now),
            self.pauses,
            [
                (
                    name,
                    peer.suspect,
                    peer.silent,
                    peer.start,
                    peer.boot_id,
                    peer.silent_there,
                    peer.suspect_there,
                    peer.store,
                    peer.agent_alive,
                    peer.generation,
                    peer.pair,
                    [
                        path
                        for path, missed in peer.missed.items()
                        if missed >= self.settings.misses
                    ],
                )
                for name, peer in self.peers.items()
            ],
        )


def _is_unchanged(peer: Peer, beat: Heartbeat) -> bool:
    """Return whether the heartbeat carries no new information about its sender."""
    return (
        beat.start == peer.start == peer.claimed_start
        and (beat.boot_id, beat.keys, beat.expects) == (peer.boot_id, peer.keys, peer.expects)
        and (beat.silent, beat.suspect) == (peer.silent_there, peer.suspect_there)
        and (beat.store, beat.agent_alive) == (peer.store, peer.agent_alive)
        and (beat.generation, beat.pair) == (peer.generation, peer.pair)
    )
