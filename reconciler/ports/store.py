"""The interface to the store: the subset of etcd v3 that the cluster uses.

Error tree:

    StoreError
    ├── Unavailable     nothing answered in time; nothing is known to have happened
    │   ├── NoLeader    a member answered, but it has no leader
    │   └── StoreFull   a member answered, but the store accepts no writes
    ├── Denied          certificate, role or authentication refused
    ├── Compacted       the asked revision is gone: list again
    ├── LeaseLost       the lease is not there any more (TTL 0)
    └── Indeterminate   a write timed out: it may have happened, and may still happen
"""

from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from typing import Protocol

PAGE_KEYS = 500


class StoreError(Exception):
    """The base class of all errors that the store client raises."""


class Unavailable(StoreError):
    """No store member answered in time. This never proves that a lease or a key is gone."""


class NoLeader(Unavailable):
    """The etcd member that answered has no leader."""


class StoreFull(Unavailable):
    """The store refused a write or a new lease, because its space is used up."""


class Denied(StoreError):
    """The store rejected the client's certificate, role or login."""


class Compacted(StoreError):
    """The requested revision was compacted."""


class LeaseLost(StoreError):
    """The lease no longer exists."""


class Indeterminate(StoreError):
    """A write timed out: it may or may not have happened."""


@dataclass(frozen=True, slots=True)
class KeyValue:
    """One etcd key with its value and revisions. `lease` is 0 if no lease is attached."""

    key: str
    value: bytes
    create_revision: int
    mod_revision: int
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Unchanged:
    """A condition that the key still has this `mod_revision`; 0 means that it does not exist."""

    key: str
    mod_revision: int


@dataclass(frozen=True, slots=True)
class Put:
    """A transaction operation that writes one key."""

    key: str
    value: bytes
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Delete:
    """A transaction operation that deletes one key, or with `prefix` all keys under it."""

    key: str
    prefix: bool = False


@dataclass(frozen=True, slots=True)
class Transaction:
    """An etcd transaction: its operations are applied atomically if all its comparisons hold.

    `guard` names a key that the operations `Put` with a value that no other writer can produce,
    because it contains a nonce. With a guard the write is idempotent, and may be sent to several
    members (hedged). If a compare fails but our own value is found under the guard, an earlier
    attempt of ours has succeeded. Without a guard the write is tried once.

    A transaction without operations only evaluates its compares. It changes nothing, so it is
    hedged too. Its result is confirmed by a majority of the store's members.
    """

    compares: tuple[Unchanged, ...]
    operations: tuple[Put | Delete, ...]
    guard: str | None = None


@dataclass(frozen=True, slots=True)
class CommitResult:
    """The result of a transaction.

    If it failed, `found` has the current value of every compared key.
    """

    succeeded: bool
    revision: int
    found: Mapping[str, KeyValue | None] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Listing:
    """All keys under a prefix at one revision, in key order."""

    revision: int
    items: tuple[KeyValue, ...]


@dataclass(frozen=True, slots=True)
class LeaseProof:
    """A confirmed lease renewal, valid until `sent_at + ttl_s` on this server's clock."""

    lease: int
    sent_at: float
    ttl_s: float


@dataclass(frozen=True, slots=True)
class WatchBatch:
    """A batch of changes from an etcd watch, in revision order. A deleted key is `(key, None)`.

    An empty batch is a progress notification: everything up to `revision` is known. `listed` is set
    after a compaction, or if the watch lost its place: then the changes are the difference to the
    last known state, and whatever came and went in between is unknown. With a `stale_reason` (no
    leader, no connection), nothing is known to be fresh since the last batch. The iterator
    continues by itself, and ends only with `Denied` or when it is closed.
    """

    revision: int
    changes: tuple[tuple[str, KeyValue | None], ...] = ()
    stale_reason: str | None = None
    listed: bool = False


@dataclass(frozen=True, slots=True)
class MemberHealth:
    """One voting member of the store, as seen from here.

    `alarm` says why the store accepts no writes although it answers and renews leases, or is "".
    `endpoint` is the URL at which the member answered. `size` is the size of its database file in
    bytes, and `used` is how many of those bytes hold data; both are 0 if unknown. `is_foreign`
    means that the last answer from the member's address came from a different etcd cluster.
    """

    server: str
    endpoint: str
    reachable: bool
    is_leader: bool
    answered_at: float
    alarm: str = ""
    urls: tuple[str, ...] = ()
    size: int = 0
    used: int = 0
    is_foreign: bool = False


QUOTA_BYTES = 2 * 1024**3
"""The size of a database file at which the store stops taking writes."""
NO_SPACE = "the store's space is used up, so it accepts no writes"
DAMAGED = "the store's data is damaged, so it accepts no writes"


def way_out(alarm: str) -> str:
    """Return the command that clears an etcd alarm.

    No command clears an alarm about damaged data; the member must be replaced instead.
    """
    return "clusterctl store repair" if alarm == NO_SPACE else "clusterctl doctor"


class Store(Protocol):
    """The client of the store. Every call takes a timeout in seconds, and raises `StoreError`."""

    async def get(self, key: str, *, timeout_s: float = 2.0) -> KeyValue | None:
        """Read one key, linearizably."""
        ...

    async def list(
        self, prefix: str, *, timeout_s: float = 5.0, page_keys: int = PAGE_KEYS
    ) -> Listing:
        """Read all keys under a prefix at one revision, linearizably and in pages.

        A page of `page_keys` values must fit into 64MiB.
        """
        ...

    async def list_unconfirmed(
        self, prefix: str, *, start: str = "", timeout_s: float = 5.0
    ) -> Listing:
        """Read the keys under a prefix, from `start` on, from one member, even without a quorum.

        The result may be stale. Use it only for display, never for a decision.
        """
        ...

    async def commit(self, transaction: Transaction, *, timeout_s: float = 2.0) -> CommitResult:
        """Commit a transaction. Raises `Indeterminate` if its outcome cannot be determined."""
        ...

    async def grant(self, ttl_s: float, *, timeout_s: float = 2.0) -> LeaseProof:
        """Create a lease."""
        ...

    async def keep_alive(
        self, lease: int, *, key: str | None = None, timeout_s: float = 1.0
    ) -> LeaseProof:
        """Renew a lease once, through several members at a time. Raises `LeaseLost` if it is gone.

        With `key`, the renewal counts only if the cluster still has that key under the lease
        afterwards: one member's response is no proof.
        """
        ...

    async def revoke(self, lease: int, *, timeout_s: float = 2.0) -> None:
        """Revoke a lease and delete its keys. An expired lease is not an error."""
        ...

    def watch(self, prefix: str, *, start: str = "") -> AsyncIterator[WatchBatch]:
        """Yield the whole prefix as one batch, then its changes, forever (see `WatchBatch`).

        With `start`, a key under the prefix, all keys that sort before it are left out.
        """
        ...

    async def members(self, *, timeout_s: float = 1.0) -> tuple[MemberHealth, ...]:
        """Query the health of all voting members in parallel.

        An unreachable member does not cause an error.
        """
        ...

    async def move_leader(self, server: str, *, timeout_s: float = 2.0) -> None:
        """Make this server's member the leader, if it is not.

        Raises `Unavailable` if there is no leader to ask, or no such member.
        """
        ...

    @property
    def store_id(self) -> str:
        """The id of the etcd cluster that first answered this client, or "" until one has.

        A restored cluster has a new id.
        """
        ...

    async def close(self) -> None: ...
