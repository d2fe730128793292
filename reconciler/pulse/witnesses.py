"""Tracks when a majority last acknowledged each server, for self-fencing. Does no I/O.

A heartbeat acknowledges every server that it does not list as silent. A heartbeat daemon sends the
same list to all peers. After hearing a server, it leaves that server off the list for at least the
detection time (allowed misses x interval). So a receiver whose gaps between a sender's heartbeats
are shorter than that has seen all of the sender's acknowledgements.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

_SAFE_GAP = 0.8  # of K x H; the two clocks may differ


def acknowledged_at(arrivals: Iterable[float], servers: int) -> float | None:
    """Return when a majority last acknowledged this server, or None.

    `arrivals` has the time of each peer's latest acknowledgement.
    """
    needed, newest = servers // 2, sorted(arrivals, reverse=True)
    if not needed:
        return float("inf")
    return newest[needed - 1] if len(newest) >= needed else None


def unheard_at(listed_since: Iterable[float], servers: int) -> float | None:
    """Return the time since which a majority has certainly not heard a server, or None.

    `listed_since` has, for each other server, the time since which it has reported that server as
    silent.
    """
    needed, oldest = servers - servers // 2, sorted(listed_since)
    return oldest[needed - 1] if len(oldest) >= needed else None


@dataclass(frozen=True, slots=True)
class _PeerReport:
    """A peer's latest heartbeat.

    `since` maps each server that the peer reports as silent to the time since which it has done so
    without interruption.
    """

    start: str
    sequence: int
    at: float
    since: Mapping[str, float]


class Witnesses:
    """Tracks which servers each server, including this one, lists as silent."""

    def __init__(self) -> None:
        self._of: dict[str, _PeerReport] = {}

    def note(
        self, sender: str, beat: tuple[str, int], silent: frozenset[str], at: float, span: float
    ) -> None:
        """Record which servers the latest heartbeat of `sender` lists as silent.

        `beat` is the heartbeat's start id and sequence number. `span` is the detection time: the
        allowed misses times the heartbeat interval.
        """
        if not silent:
            self._of.pop(sender, None)
            return
        (start, sequence), known = beat, self._of.get(sender)
        since: Mapping[str, float] = {}
        if known is not None and known.start == start:
            if sequence <= known.sequence:
                return
            if sequence == known.sequence + 1 or at - known.at <= span * _SAFE_GAP:
                since = known.since
        if since.keys() != silent:
            since = {name: since.get(name, at) for name in silent}
        self._of[sender] = _PeerReport(start, sequence, at, since)

    def unheard_since(self, servers: frozenset[str], heard_after: float) -> dict[str, float]:
        """Return, for each server, the time since which a majority has certainly not heard it.

        Only the reports of servers that were heard after `heard_after` count.
        """
        times: dict[str, list[float]] = {}
        for sender, testimony in self._of.items():
            if sender in servers and testimony.at >= heard_after:
                for name, since in testimony.since.items():
                    times.setdefault(name, []).append(since)
        found = {name: unheard_at(since, len(servers)) for name, since in times.items()}
        return {name: since for name, since in found.items() if since is not None}
