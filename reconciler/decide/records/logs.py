"""Defines the requests for a server's local logs, usage and decisions, and their responses."""

from typing import Annotated

from pydantic import BaseModel, Field, IPvAnyAddress

from reconciler.decide.records.base import Record

MAX_LINES = 10_000
MAX_ADDRESSES = 16
_FileName = Annotated[str, Field(pattern=r"^[a-zA-Z0-9][a-zA-Z0-9.-]*$")]


class LogQuery(BaseModel, frozen=True, defer_build=True):
    """The part of an `Inquiry` that asks a server for logs or other local information.

    `topic` is "logs", "usage", "events", "decisions", "choices" or "neighbours".

    For logs, the server returns the last `lines` lines of the `resources`, which may include
    monitors. `agent` adds the logs of the cluster's own programs. With `follow`, the server sends
    new lines until the inquiry ends.

    `decision` selects one decision with its inputs, instead of the list of decisions. For
    "neighbours", the server reports which of the `addresses` are in use by another machine.
    """

    topic: str = "logs"
    servers: tuple[str, ...] = ()
    resources: tuple[_FileName, ...] = ()
    agent: bool = False
    since_wall: float = 0.0
    until_wall: float | None = None
    lines: int = Field(default=100, ge=0, le=MAX_LINES)
    follow: bool = False
    decision: _FileName | None = None
    addresses: tuple[IPvAnyAddress, ...] = Field(default=(), max_length=MAX_ADDRESSES)


class ResourceUsage(BaseModel, frozen=True, defer_build=True):
    """The CPU and memory usage of a resource.

    `cpu` is in percent of one core. `memory` is the total resident memory in bytes.
    """

    cpu: float
    memory: int
    processes: int


class ServerUsage(BaseModel, frozen=True, defer_build=True):
    """The usage of a whole server. `cpu` is in percent of all cores."""

    cpu: float
    load: float
    memory: int
    memory_total: int
    uptime_s: float | None = None  # agents before 0.3.0 do not report it
    resources: dict[str, ResourceUsage]


class LogBatch(Record, defer_build=True):
    """A server's latest batch of log lines for an inquiry (status/<server>/logs/<inquiry>).

    The record is deleted when the inquiry ends. `number` counts the batches from 0. Each of the
    `lines` is (time, source, text). `note` explains what is missing from the batch.
    """

    number: int = 0
    lines: tuple[tuple[float, str, str], ...] = ()
    note: str = ""
    is_read: bool = False  # whether every log could be read, at least its end
    usage: ServerUsage | None = None
    choices: dict[str, dict[str, str]] = Field(default_factory=dict)  # kind: value: remark
