"""Defines the record by which the target server of a move reports that it is prepared."""

from reconciler.decide.records.base import Record

FEATURE = "preparations"
"""The feature name that an agent lists in its session if it writes `Prepared` records."""


class Prepared(Record):
    """The ids of the moves for which a server has prepared (run/preparations/<server>).

    The record only lets these moves proceed without further waiting. It gives no right to run a
    group.
    """

    server: str
    operations: tuple[str, ...] = ()
