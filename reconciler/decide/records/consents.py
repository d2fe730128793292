"""Records which format consents were used. Each consent allows one `mkfs`, once."""

from reconciler.decide.records import Record


class FormatConsents(Record):
    """run/consents/<resource>: the format consents used so far, the last by `server` at `epoch`.

    If there are none, the disk was new when `server` first had it. A consent that stays in the
    specs must not format a second disk: a blank disk in place of the first is usually a mistake.
    `disk` is the shared disk that they were last used for, so that they stay used when the resource
    is renamed.
    """

    resource: str
    used: tuple[str, ...]
    server: str
    epoch: int
    at_wall: float = 0.0
    disk: str = ""
