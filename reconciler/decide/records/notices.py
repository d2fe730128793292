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
    """The progress of a Notifier, stored so that another server can continue sending.

    The record is stored at run/notices/<notifier>. All events up to the store revision `through`
    have been processed. The server `sender` sends the next notification, no sooner than `pause_s`
    after this record was written. `busy_wall` limits the rate: each recent notification puts it one
    `groupInterval` further ahead of the clock.

    `told` maps the fingerprint of each sent event to its time. `failures` counts consecutive failed
    attempts, and `waiting` counts the events that they delay. `deferred` lists mails that reached
    only some of their recipients, oldest first.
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
    """A failure that an external monitor reported for a server.

    The record is stored at run/posts/<monitor>.<server>, and is deleted when its lease expires.
    `epochs` holds the epochs of the affected groups, so that the report does not apply to a later
    run of a group.
    """

    message: str
    who: str = ""
    epochs: dict[str, int] = Field(default_factory=dict)


class ListenerStatus(Record):
    """The address on which a server listens, or its error (status/<server>/listeners/<name>)."""

    url: str = ""
    error: str = ""
    read_only: bool = False  # the server has no administrator's key
