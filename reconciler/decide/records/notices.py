"""Defines the records of each Notifier's progress, and of failures posted by external monitors."""

from pydantic import BaseModel, Field

from reconciler.decide.records.base import Record


class DeferredMail(BaseModel, frozen=True, defer_build=True):
    """A notification that the mail server deferred for the recipients `to`."""

    id: str
    title: str
    text: str
    to: tuple[str, ...]
    since_wall: float
    tries: int = 0


class Delivery(Record):
    """run/notices/<notifier>: all that another server needs to continue sending.

    Events up to the store's revision `through` are dealt with. `sender` sends the next
    notification, at the earliest `pause_s` after this record was written. `busy_wall` runs ahead of
    the clock by one `groupInterval` for each recent notification. `told` maps the fingerprint of
    each event that was sent to its time. `failures` counts the failed tries in a row, and `waiting`
    the events behind them. `deferred` are mails that reached only some of their recipients, oldest
    first.
    """

    through: int = 0
    sender: str = ""
    pause_s: float = 0.0
    busy_wall: float = 0.0
    told: dict[str, float] = Field(default_factory=dict)
    sent: int = 0
    sent_wall: float = 0.0
    failures: int = 0
    error: str = ""
    waiting: int = 0
    deferred: tuple[DeferredMail, ...] = ()


class PostedFailure(Record):
    """run/posts/<monitor>.<server>: an outside monitor says that something fails on this server.

    It ends with its lease. `epochs` are those of the groups that it is about: a later run of a
    group is not meant.
    """

    message: str
    who: str = ""
    epochs: dict[str, int] = Field(default_factory=dict)


class ListenerStatus(Record):
    """status/<server>/listeners/<listener>: where the server listens, or why it cannot."""

    url: str = ""
    error: str = ""
    read_only: bool = False  # the server has no administrator's key
