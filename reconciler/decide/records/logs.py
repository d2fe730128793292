"""Defines the requests for a server's local logs, usage and decisions, and their responses."""

from typing import Annotated

from pydantic import BaseModel, Field, IPvAnyAddress

from reconciler.decide.records.base import Record

MAX_LINES = 10_000
MAX_ADDRESSES = 16
_FileName = Annotated[str, Field(pattern=r"^[a-zA-Z0-9][a-zA-Z0-9.-]*$")]


class LogQuery(BaseModel, frozen=True, defer_build=True):
    """Part of an `Inquiry`. `topic` is "logs", "usage", "events", "decisions" or "choices".

    Logs are those of `resources` (monitors too), and with `agent` those of the cluster's own
    programs: the last `lines` of them. With `follow`, batches come until the inquiry ends.
    `decision` asks for one decision with its inputs, instead of the list. With the topic
    "neighbours" a server tells which of the `addresses` another machine answers for.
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
    """`cpu` is in percent of one core, `memory` the sum of the resident bytes."""

    cpu: float
    memory: int
    processes: int


class ServerUsage(BaseModel, frozen=True, defer_build=True):
    """`cpu` is in percent of all cores."""

    cpu: float
    load: float
    memory: int
    memory_total: int
    uptime_s: float | None = None  # agents before 0.3.0 do not report it
    resources: dict[str, ResourceUsage]


class LogBatch(Record, defer_build=True):
    """status/<server>/logs/<inquiry>: the newest answer, which ends with the inquiry.

    `number` counts from 0. `lines` are (time, source, text), and `note` says what is missing.
    """

    number: int = 0
    lines: tuple[tuple[float, str, str], ...] = ()
    note: str = ""
    is_read: bool = False  # whether every log could be read, at least its end
    usage: ServerUsage | None = None
    choices: dict[str, dict[str, str]] = Field(default_factory=dict)  # kind: value: remark
