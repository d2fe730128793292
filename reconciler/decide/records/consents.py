"""Records which format consents were used. Each consent allows one `mkfs`, once."""

from reconciler.decide.records import Record


class FormatConsents(Record):
    """run/consents/<resource>: the words that were used, the last one by `server` at `epoch`.

    Without any word the disk was new when `server` first had it. A word that stays in the specs
    must not format a second disk: a blank disk in place of the first is more often a mistake than
    intended. `disk` is the shared disk that they were last used for, so that they stay used when
    the resource is renamed.
    """

    resource: str
    used: tuple[str, ...]
    server: str
    epoch: int
    at_wall: float = 0.0
    disk: str = ""
