"""Defines the record of a shared disk that an operator unlocked (`clusterctl volume unlock`)."""

from reconciler.decide.records import Record


class VolumeUnlock(Record):
    """Records that the operator `who` has unlocked a shared disk on `server`.

    It is stored at run/unlocks/<resource>, and is deleted when its lease expires.
    """

    resource: str
    server: str
    who: str
    until_wall: float
