"""Records that the target of a move is ready for the group."""

from reconciler.decide.records.base import Record

FEATURE = "preparations"
"""Listed in the session of an agent that writes this record."""


class Prepared(Record):
    """run/preparations/<server>: the ids of the moves that this server last prepared for.

    The record only ends the wait of these moves. It is neither a proof nor a permit.
    """

    server: str
    operations: tuple[str, ...] = ()
