"""Finds out that this machine was paused although its clock does not show it. Pure.

The clock of a paused virtual machine stops, but its peers keep numbering their heartbeats. So the
first heartbeat after the pause tells how long it lasted.
"""

from reconciler.pulse.packet import Heartbeat


class Absence:
    """The newest heartbeat of each peer: the start of its pulse, its number, and its arrival."""

    def __init__(self) -> None:
        self._newest: dict[str, tuple[str, int, float]] = {}

    def is_revealed(
        self, beat: Heartbeat, sequence: int, at: float, interval: float, deadline: float
    ) -> bool:
        """Note a heartbeat. Return whether more than `deadline` has passed unseen by our clock."""
        before = self._newest.get(beat.sender)
        self._newest[beat.sender] = beat.start, sequence, at
        if before is None:
            return False
        start, known, known_at = before
        sent = sequence - known if start == beat.start else sequence
        # Over a long silence, extra heartbeats and the drift of clocks would add up to a pause.
        return at - known_at <= deadline < sent * interval - (at - known_at)
