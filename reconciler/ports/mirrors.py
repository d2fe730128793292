"""Interfaces to this server's mirrored disks: their engines and their records in the store.

Each mirror has one engine process. Its record says which side has all acknowledged writes.
`adapters.linux.mirrors` and `loops.mirror_records` implement these ports; tests have their own
implementations.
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
    or "drbd". `raw` means that the disk does not begin with a file system of the cluster, so that
    its users may replace whatever it holds.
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
    raw: bool = False


@dataclass(frozen=True, slots=True)
class EngineView:
    """The status that one mirror engine reports.

    `epoch` is 0 on a side that is not primary. `over` says why a side has stopped being primary.
    `details` is the complete status, for display.

    `disk` is the path of the data, and `file_systems` are (offset, size) of those on it. `content`
    describes data on a side that never got a copy. All three are unknown unless `inspected`.

    `owes_record` means that a primary may have acknowledged writes that a side in the mirror's
    record lacks, and that its request to correct the record is still open.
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
    owes_record: bool = False


@dataclass(frozen=True, slots=True)
class Question:
    """A mirror engine's request to change which sides are recorded as up to date.

    `alone` asks for permission to acknowledge writes without the other side. `both` asks to record
    that both sides are up to date. `peer` asks to record that only the other side is, because the
    local disk has failed.
    """

    kind: str
    generation: str
    epoch: int


@dataclass(frozen=True, slots=True)
class Stopped:
    """The result of stopping the primary side of a mirror.

    `clean` means that the stop was graceful, so this side knows every block in which the sides
    differ. `handed_over` means that the other side has flushed all writes, and that the mirror's
    record lists it as up to date.
    """

    clean: bool
    handed_over: bool


Decide = Callable[[Question], Awaitable[str | None]]
"""A callback that decides a mirror engine's request.

It returns None to grant the request, or a message to refuse it permanently. It waits until the
answer is known.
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
        """Return the status of the mirror's replication process, or None if it is not running."""
        ...

    async def prepare(self, name: str, named: str) -> str:
        """Make this side stop acting as secondary, and return a new data generation id.

        `named` is the generation that the mirror's record currently names.
        """
        ...

    async def promote(self, name: str, epoch: int, generation: str) -> None:
        """Make this side primary, after the record was changed to name this generation.

        Afterwards the view's `path` is a file with the disk's content.
        """
        ...

    async def stop(self, name: str, limit_s: float = 5.0) -> Stopped:
        """Demote this side of the mirror from primary, and return how the stop went.

        The other side has `limit_s` seconds to flush the writes that it has received.
        """
        ...

    async def ask(self, name: str, request: Mapping[str, Any]) -> Mapping[str, Any]:
        """Send an operator's request to the engine and return its answer.

        See `reconciler.mirror.commands`.
        """
        ...

    async def quit(self, name: str) -> None:
        """Stop the mirror's replication process unless it is primary, and wait for its exit."""
        ...

    async def abort(self, name: str, reason: str) -> None:
        """Fail all I/O requests on the mirror, to release programs that are blocked on it."""
        ...

    async def attend(self, name: str, decide: Decide) -> None:
        """Pass the mirror engine's requests for store updates to `decide`, until it exits."""
        ...

    async def changed(self, name: str) -> None:
        """Wait until the engine's role or state changes, or it exits."""
        ...


class MirrorKeys(Protocol):
    """Methods of `Mirrors` that keep this server's mirrors from making new connections."""

    def use_gate(self, is_closed: Callable[[], bool]) -> None:
        """Give engines a key that no other server has, whenever `is_closed` returns True."""
        ...

    def use_primaries(self, has_primary: Callable[[str], bool]) -> None:
        """Give DRBD a blank disk only if `has_primary` returns True for the mirror's name."""
        ...

    async def renew_keys(self) -> None:
        """Apply the gate's present state to the engines that run. Raises `HostError`."""
        ...


@runtime_checkable
class DiskBindings(Protocol):
    """Optional methods of `Mirrors` that track which disk each mirror's metadata belongs to."""

    async def retire_unbound(self, in_use: frozenset[str]) -> None:
        """Retire mirror metadata that does not record which disk it belongs to.

        Metadata at the paths in `in_use` is kept. Raises `HostError`.
        """
        ...

    def problem(self, name: str) -> str:
        """Return why the last attempt to start this mirror's engine failed, or ""."""
        ...

    def use_checkpoints(self, published: Mapping[str, int]) -> None:
        """Load the mirrors' checkpoint counters that were published in the store.

        A local disk with a lower counter has been reverted, so its data is no longer trusted.
        """
        ...

    def use_checkpoint_reader(self, read: Callable[[], Awaitable[Mapping[str, int]]]) -> None:
        """Set how those counters are read anew before a promotion. `read` raises `HostError`."""
        ...

    async def check_not_reverted(self, name: str) -> None:
        """Raise `HostError` unless the store confirms now that the disk was not reverted.

        A snapshot with memory also reverts the counters that this agent has read before.
        """
        ...

    async def end_lineages(self, mark: str) -> None:
        """Make every mirrored disk count as reverted, once for each `mark`.

        Raises `HostError`.
        """
        ...

    async def advance_checkpoints(self) -> Mapping[str, int]:
        """Increment the checkpoint counter of each mirrored disk that was written to.

        Return all counters that have been saved durably.
        """
        ...


class RecordUnavailable(Exception):
    """The store is unreachable, so the mirror's record is unknown."""


class RecordLost(Exception):
    """A mirror's record was not changed: this server lost the group, or the change is invalid."""


class MirrorRecords(Protocol):
    """Access to the mirrors' records in the store, `run/mirrors/<resource>`.

    Each commit verifies that this server owns the mirror's group.
    """

    async def read(self, resource: str) -> Current | None:
        """Return the mirror's record, which says which sides are up to date.

        Raises `RecordUnavailable` if the store is unreachable, and `RecordLost` if no side has been
        chosen as the source of the data.
        """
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

        This note is valid until the next commit. Without the note, releasing the group first
        changes the record of an asynchronous mirror to list only this side as up to date.
        """
        ...


class NoRecords:
    """The implementation of `MirrorRecords` without a store: no side can become primary."""

    def note_handover(self, resource: str, epoch: int) -> None:
        """Do nothing, because there is no store in which to record the handover."""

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
