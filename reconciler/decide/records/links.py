"""Defines a server's report on the network links that floating addresses use."""

from enum import StrEnum

from pydantic import Field

from reconciler.decide.records.base import Record


class Contact(StrEnum):
    """The recent state of a link, or of the heartbeats from one peer on one network."""

    STEADY = "steady"
    MISSING = "missing"  # out, for less than the stall tolerance so far
    LOST = "lost"  # out for longer
    BACK = "back"  # works again, but too briefly to move a group to it
    USABLE = "usable"  # works again, but too briefly for a failback


class LinkReport(Record):
    """A server's report on its network links and its peers (status/<server>/links).

    `links` is keyed by `Attachment.link`, and `peers` by network and peer. Unknown states are
    omitted. The report is valid only during the session `incarnation`. It influences placement, but
    never proves that anything has stopped.
    """

    server: str
    incarnation: str
    links: dict[str, Contact] = Field(default_factory=dict)
    peers: dict[str, dict[str, Contact]] = Field(default_factory=dict)

    @property
    def has_loss(self) -> bool:
        tables = (self.links, *self.peers.values())
        return any(Contact.LOST in table.values() for table in tables)
