"""Mirrored disks of this server: their engines, and the record of who has all acknowledged data.

There is one engine process for each mirror. `adapters.linux.mirrors` and `loops.mirror_records`
implement these ports; tests have their own implementations.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

from reconciler.mirror.decide.promotion import Current
from reconciler.mirror.header import Header

STATE_DIRECTORY = "/var/lib/clusterctl/mirrors"


@dataclass(frozen=True, slots=True)
class MirrorPlan:
    """The configuration of a mirror engine.

    Addresses are in order of preference. `size` is in bytes, `limit` in bytes a second (0: no
    limit). `history` is the file for an asynchronous queue that outgrows the memory. With `shared`,
    `data` is a disk that several servers see, and `metadata` is its first part. `engine` is "own"
    or "drbd".
    """

    name: str
    server: str
    peer: str
    data: str
    metadata: str
    size: int
    port: int
    listen: tuple[str, ...]
    peers: tuple[str, ...]
    asynchronous: bool = False
    timeout_s: float = 2.0
    connect_timeout_s: float = 2.0
    limit: int = 0
    queue_limit: int = 256 << 20
    history: str = ""
    shared: bool = False
    engine: str = "own"
    encrypt: bool = False
    compress: bool = False


@dataclass(frozen=True, slots=True)
class EngineView:
    """The status that one mirror engine reports.

    `epoch` is 0 on a side that is not primary. `over` says why a side has stopped being primary.
    `details` is the complete status, for display.

    `disk` is the path of the data, and `file_systems` are (offset, size) of those on it. `content`
    describes data on a side that never got a copy. All three are unknown unless `inspected`.
    """

    serves: bool
    epoch: int
    over: str
    suspended: bool
    path: str
    header: Header
    boot: str
    details: Mapping[str, Any] = field(default_factory=dict)
    disk: str | None = None
    content: str = ""
    file_systems: tuple[tuple[int, int], ...] = ()
    inspected: bool = True


@dataclass(frozen=True, slots=True)
class Question:
    """An engine's request to acknowledge writes `alone`, or to record `both` sides as current."""

    kind: str
    generation: str
    epoch: int


@dataclass(frozen=True, slots=True)
class Stopped:
    """How a primary stopped.

    `clean` means gracefully, so that this side knows the complete difference. `handed_over` means
    that the other side has flushed all writes, and that the record names it.
    """

    clean: bool
    handed_over: bool


Decide = Callable[[Question], Awaitable[str | None]]
"""Answers an engine's request: None grants it, a message refuses it permanently.

The call waits until the answer is known.
"""


class Mirrors(Protocol):
    """Controls this server's mirror engines, by mirror name.

    Every call ends in bounded time and raises `HostError`.
    """

    async def ensure(self, plan: MirrorPlan) -> None:
        """Start this mirror's engine if necessary, and wait until it answers.

        An engine that runs with another plan is restarted, unless it is primary. If only the size
        differs, it is asked to grow.
        """
        ...

    async def view(self, name: str) -> EngineView | None:
        """Return what the engine reports, or None if none runs."""
        ...

    async def prepare(self, name: str, named: str) -> str:
        """Stop acting as secondary, and return a new generation. The record names `named` now."""
        ...

    async def promote(self, name: str, epoch: int, generation: str) -> None:
        """Make this side primary, after the record was changed to name this generation.

        Afterwards the view's `path` is a file with the disk's content.
        """
        ...

    async def stop(self, name: str, limit_s: float = 5.0) -> Stopped:
        """Stop being primary. The other side has `limit_s` to flush what it has received."""
        ...

    async def ask(self, name: str, request: Mapping[str, Any]) -> Mapping[str, Any]:
        """Send an operator's request to the engine and return its answer.

        See `reconciler.mirror.commands`.
        """
        ...

    async def quit(self, name: str) -> None:
        """Terminate the engine, if there is one and it is not primary, and wait for its exit."""
        ...

    async def abort(self, name: str, reason: str) -> None:
        """Fail all I/O requests, so that programs that are blocked in one can continue."""
        ...

    async def attend(self, name: str, decide: Decide) -> None:
        """Answer the engine's questions. Return when the engine is gone."""
        ...

    async def changed(self, name: str) -> None:
        """Wait until the engine's role or state changes, or it exits."""
        ...


@runtime_checkable
class DiskBindings(Protocol):
    """Implemented by `Mirrors` that bind metadata to disks."""

    async def retire_unbound(self, in_use: frozenset[str]) -> None:
        """Retire mirror metadata whose disk is unknown, except at these paths.

        Raises `HostError`.
        """
        ...

    def problem(self, name: str) -> str:
        """Return why the last `ensure` failed, or ""."""
        ...

    def use_checkpoints(self, published: Mapping[str, int]) -> None:
        """Load the store's checkpoint counters. A side that is behind them loses its lineage."""
        ...

    async def advance_checkpoints(self) -> Mapping[str, int]:
        """Raise the counters of the disks that were written, and return all that are durable."""
        ...


class RecordUnavailable(Exception):
    """The store could not be asked, so nothing is known."""


class RecordLost(Exception):
    """This server no longer owns the group at this epoch, or the record forbids the change."""


class MirrorRecords(Protocol):
    """The records `run/mirrors/<resource>`. Each commit compares this server's ownership."""

    async def read(self, resource: str) -> Current | None:
        """Return the record. Raises `RecordUnavailable`, or `RecordLost` if no source is chosen."""
        ...

    async def commit(
        self,
        resource: str,
        group: str,
        epoch: int,
        change: Callable[[Current | None], Current | None],
    ) -> Current:
        """Apply `change` to the record, and store the result.

        The same transaction compares that this server owns the group at `epoch`, that it has not
        released the group, and that the record is unchanged. Raises `RecordLost` (also if `change`
        returns None) and `RecordUnavailable`.
        """
        ...

    def note_handover(self, resource: str, epoch: int) -> None:
        """Record that the primary of `epoch` has stopped and the other side has all its writes.

        The note counts until the next commit. Without it, the release of the group first makes the
        record of an asynchronous mirror name only this side.
        """
        ...


class NoRecords:
    """The implementation of `MirrorRecords` without a store: no side can become primary."""

    def note_handover(self, resource: str, epoch: int) -> None:
        """Do nothing: without a store no group is released."""

    async def read(self, resource: str) -> Current | None:
        raise RecordUnavailable(f"the mirror record of {resource} is unavailable without a store")

    async def commit(
        self,
        resource: str,
        group: str,  # noqa: ARG002
        epoch: int,  # noqa: ARG002
        change: Callable[[Current | None], Current | None],  # noqa: ARG002
    ) -> Current:
        raise RecordUnavailable(f"the mirror record of {resource} is unavailable without a store")
