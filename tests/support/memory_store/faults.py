"""The faults of the in-memory store: one object decides what goes wrong.

The store asks it synchronously and in a deterministic order. A simulator answers from its seed.
"""

from dataclasses import dataclass
from typing import Protocol

from reconciler.ports.store import StoreError


@dataclass(frozen=True, slots=True)
class Fate:
    """What happens to one attempt of a call. Times are seconds of the state's clock.

    request_s     time until the store acts. A caller with a shorter time-out gives up before that,
                  and a write is still applied late.
    error         the request is refused on arrival, and nothing happens.
    lost          the request never arrives.
    reply_s       time until the answer arrives.
    reply_lost    the store acts, but the answer never arrives.
    """

    request_s: float = 0.0
    error: StoreError | None = None
    lost: bool = False
    reply_s: float = 0.0
    reply_lost: bool = False


FINE = Fate()


class Faults(Protocol):
    """Decides about faults.

    `MemoryStore` (one client) asks it, and `MemoryState` (the cluster) for leases.
    """

    def fate(self, operation: str, key: str) -> Fate:
        """Return the fate of one attempt.

        `operation` is get, list, commit, grant, keep_alive or revoke.
        """
        ...

    def watch_delay_s(self, prefix: str) -> float:
        """Return how long the next batch of this watch is delayed."""
        ...

    def watch_cut(self, prefix: str) -> str | None:
        """Return why this watch delivers nothing now, or None while it works."""
        ...

    def member_reachable(self, server: str) -> bool:
        """Return whether `members` gets an answer from this server's member."""
        ...

    def lease_lag_s(self, lease: int) -> float:
        """Return how long after its TTL a lease ends, at least 0.

        Asked at each grant and renewal.
        """
        ...


class NoFaults:
    """Everything works at once."""

    def fate(self, operation: str, key: str) -> Fate:
        return FINE

    def watch_delay_s(self, prefix: str) -> float:
        return 0.0

    def watch_cut(self, prefix: str) -> str | None:
        return None

    def member_reachable(self, server: str) -> bool:
        return True

    def lease_lag_s(self, lease: int) -> float:
        return 0.0
