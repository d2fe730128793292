"""Detects that this machine was paused although its clock does not show it. Does no I/O.

The clock of a paused virtual machine stops, but its peers keep numbering their heartbeats. So the
gap in the sequence numbers shows how long the pause lasted. If the host queued the heartbeats
during the pause, there is no gap, but they all arrive at once.
"""

from reconciler.pulse.packet import Heartbeat

_REMEMBERED_S = 1.0  # a lead fades, so that extra heartbeats do not add up


class Absence:
    """Detects pauses of this machine from the sequence numbers of its peers' heartbeats.

    For each peer it stores the start id, sequence number and arrival time of the last heartbeat. It
    also stores by how many seconds the sequence numbers have recently run ahead of the local clock.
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
