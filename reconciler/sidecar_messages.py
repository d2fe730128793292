"""Defines the messages between an agent and its sidecars, the HTTP and notification processes.

A sidecar's standard input is a socket to its agent, with one JSON object a line. The agent sends
`{"setup": Setup}` and `{"outlook": Outlook}` when they change, and `{"answer": ...}` for each
`{"ask": ...}`, in order. Both ends are always of the same release.
"""

from pydantic import BaseModel

from reconciler.config import AgentConfig
from reconciler.decide.records import EventRecord
from specs.listener import ListenerSpec
from specs.notifier import NotifierSpec
from specs.server import ServerSpec

LINE_LIMIT = 64 * 2**20


class Setup(BaseModel, frozen=True):
    """The parts of the specs that the agent's HTTP and notification processes need.

    `groups` maps each resource to its group. `api_socket` is the inherited descriptor of the Unix
    socket on which the agent listens.
    """

    config: AgentConfig
    revision: int
    api_socket: int | None = None
    listeners: dict[str, ListenerSpec] = {}
    notifiers: dict[str, NotifierSpec] = {}
    servers: dict[str, ServerSpec] = {}
    groups: dict[str, str] = {}


class Outlook(BaseModel, frozen=True):
    """The agent's view of the cluster, as sent to its HTTP and notification processes.

    `online` lists the servers that can send notifications. `troubled` lists the servers that are
    dead or unhealthy. `fencing` is the server being fenced now. `unstored` holds this server's
    events that could not be written to the store.
    """

    online: tuple[str, ...] = ()
    troubled: tuple[str, ...] = ()
    fencing: str = ""
    unstored: tuple[EventRecord, ...] = ()


class Gauges(BaseModel, frozen=True):
    """The metrics that only the agent knows. `heard` is keyed by peer and path."""

    version: str
    session: bool
    pulse: bool
    pulse_late_s: float
    healthy: bool
    heard: dict[str, dict[str, bool]]
    serving: dict[str, bool]
    events: dict[str, int]
