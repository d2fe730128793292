"""Defines the record of a shared disk that an operator unlocked (`clusterctl volume unlock`)."""

from reconciler.decide.records import Record


class VolumeUnlock(Record):
    """run/unlocks/<resource>: `who` has the disk open on `server`. The key ends with its lease."""

    resource: str
    server: str
    who: str
    until_wall: float
