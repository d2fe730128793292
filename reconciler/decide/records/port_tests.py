"""Records the tests of TCP ports between servers, which `doctor` asks for in an `Inquiry`."""

from enum import StrEnum

from pydantic import BaseModel, Field

from reconciler.decide.records.base import Record

FEATURE = "port-tests"
"""Listed in the session of an agent that supports port tests."""


class PortState(StrEnum):
    """The result of a port test.

    CLOSED means that the server refused the connection, so no firewall blocks the port.
    """

    OPEN = "open"
    CLOSED = "closed"
    BLOCKED = "blocked"


class PortTest(BaseModel, frozen=True, defer_build=True):
    """Asks the servers in `sources` to connect to a port of another server of the cluster.

    The test is skipped while the group `unless_moving` moves: a virtual machine that waits for a
    live migration would mistake the connection for that of its source.
    """

    server: str
    network: str
    port: int = Field(ge=1, le=65535)
    sources: tuple[str, ...]
    unless_moving: str = ""


class PortAnswer(Record):
    """status/<server>/agents/<inquiry>: a `PortState` by the position of each test made."""

    states: dict[int, str] = Field(default_factory=dict)
