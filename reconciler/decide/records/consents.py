"""Defines the record of the `formatConsent` values used so far; each allows one `mkfs`."""

from reconciler.decide.records import Record


class FormatConsents(Record):
    """The consents to format a resource's disk that have been used (run/consents/<resource>).

    `server` used the last consent, at `epoch`. If no consent is listed, the disk was new when
    `server` first used it.

    A consent that remains in the specs must not format a second disk, because a blank disk in place
    of the first is usually a mistake. `disk` identifies the shared disk that was last formatted, so
    that the consents still count as used after the resource is renamed.
    """

    resource: str
    used: tuple[str, ...]
    server: str
    epoch: int
    at_wall: float = 0.0
    disk: str = ""
