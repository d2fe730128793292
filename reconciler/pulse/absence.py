"""Detects that this machine was paused although its clock does not show it. Pure.

The clock of a paused virtual machine stops, but its peers keep numbering their heartbeats. So the
first heartbeats after the pause tell how long it lasted. The host may have queued them meanwhile;
then no number is missing, but they arrive at once.
"""

from reconciler.pulse.packet import Heartbeat

_REMEMBERED_S = 1.0  # a lead fades, so that extra heartbeats do not add up


class Absence:
    """The last heartbeat of each peer: its start id, sequence number, arrival time and lead.

    The lead is by how many seconds the numbers have lately run ahead of our clock.
    """

    def __init__(self) -> None:
        self._newest: dict[str, tuple[str, int, float, float]] = {}

    def is_revealed(
        self, beat: Heartbeat, sequence: int, at: float, interval: float, deadline: float
    ) -> bool:
        """Record a heartbeat. Return whether it reveals a pause longer than `deadline`."""
        first = beat.start, sequence, at, 0.0
        start, known, known_at, lead = self._newest.get(beat.sender, first)
        sent, passed = sequence - known if start == beat.start else sequence, at - known_at
        lead = lead * max(0.0, 1 - abs(passed) / _REMEMBERED_S) + sent * interval - passed
        # Over a long silence, extra heartbeats and the drift of clocks would add up to a pause.
        if passed > deadline:
            lead = min(lead, 0.0)
        is_revealed = lead > deadline
        self._newest[beat.sender] = beat.start, sequence, at, 0.0 if is_revealed else lead
        return is_revealed
