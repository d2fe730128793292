"""Defines the records of the TCP port tests between servers that `clusterctl doctor` requests."""

from enum import StrEnum

from pydantic import BaseModel, Field

from reconciler.decide.records.base import Record

FEATURE = "port-tests"
"""The feature name that an agent lists in its session if it supports port tests."""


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
    """A server's results of port tests (status/<server>/agents/<inquiry>).

    It maps the position of each test in the inquiry to its `PortState`. Tests that were not made
    are omitted.
    """

    states: dict[int, str] = Field(default_factory=dict)
