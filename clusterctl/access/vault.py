"""Keeps the records under access/, which no agent watches or may write.

A record expires with its etcd lease, independently of the servers' clocks. But a new etcd leader
restarts all leases, and no lease expires without a quorum. So the expiry time is also checked
against the clock.
"""

import asyncio
import hashlib
import secrets
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TypeVar

from pydantic import ValidationError

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from reconciler.decide.records import Record
from reconciler.ports.store import (
    Delete,
    KeyValue,
    Put,
    StoreError,
    Transaction,
    Unavailable,
    Unchanged,
)

CLOCK_SLACK_S = 2 * 3600.0
"""One server's clock may be an hour ahead while another's is an hour behind."""

SILENCE_S = 10.0
REMEMBERED_S = 60.0
MAX_REMEMBERED = 4000
TRIES = 20


class Kept(Record):
    """The base class of the records that are stored under access/, such as accounts."""

    created_wall: float = 0.0
    ends_wall: float | None = None


_K = TypeVar("_K", bound=Kept)


def digest(*parts: str) -> str:
    """Return the digest that is stored in place of a random secret or a long text."""
    return hashlib.sha256(ascii(parts).encode()).hexdigest()


class Vault:
    """Reads and writes the access records of one cluster, such as accounts and sessions."""

    def __init__(self, connection: Connection) -> None:
        self.connection, self._store = connection, connection.store
        self._timeout_s = connection.settings.timeout_s
        self._last_known: dict[str, tuple[float, KeyValue]] = {}
        self._silent_until = 0.0

    def key(self, area: str, *names: str) -> str:
        return self.connection.keys.access(area, "/".join(names))

    async def is_protected(self) -> bool:
        """Return whether all servers support password hashes stored outside the accounts."""
        key = self.connection.keys.protection
        return await self._store.get(key, timeout_s=self._timeout_s) is not None

    def note_silence(self, is_silent: bool) -> None:
        """Record whether the store has a quorum, so that readers need not wait for a timeout."""
        self._silent_until = self.connection.clock.now() + SILENCE_S if is_silent else 0.0

    @property
    def is_silent(self) -> bool:
        return self.connection.clock.now() < self._silent_until

    async def get(self, key: str, model: type[_K], *, or_old: bool = False) -> _K | None:
        """Return a record unless it has expired.

        With `or_old`, a read without quorum is accepted.
        """
        if or_old and self.is_silent:
            return self._parse(await self._old(key), model)
        try:
            found = await self._store.get(key, timeout_s=self._timeout_s)
        except Unavailable:
            self.note_silence(True)
            if not or_old:
                raise
            return self._parse(await self._old(key), model)
        self._last_known.pop(key, None)
        if found is not None:
            self._remember(found)
        return self._parse(found, model)

    def _remember(self, item: KeyValue) -> None:
        """Cache a record for `_old`. Evict expired ones, and the least recently used if full."""
        known, now = self._last_known, self.connection.clock.now()
        known.pop(item.key, None)
        known[item.key] = (now, item)
        while len(known) > MAX_REMEMBERED or now - next(iter(known.values()))[0] > REMEMBERED_S:
            del known[next(iter(known))]

    async def _old(self, key: str) -> KeyValue | None:
        try:
            listing = await self._store.list_unconfirmed(key, timeout_s=1.0)
        except Unavailable:
            # Who was looking when the store went may continue. Others may have been revoked since.
            now = self.connection.clock.now()
            used_at, item = self._last_known.get(key, (now, None))
            if item is None or now - used_at > REMEMBERED_S:
                raise
            self._remember(item)
            return item
        return next((item for item in listing.items if item.key == key), None)

    def _parse(self, item: KeyValue | None, model: type[_K]) -> _K | None:
        if item is None:
            return None
        try:
            record = model.from_bytes(item.value)
        except ValidationError:
            return None
        wall = self.connection.clock.wall() - (CLOCK_SLACK_S if item.lease else 0.0)
        return record if record.ends_wall is None or wall < record.ends_wall else None

    async def all(self, prefix: str, model: type[_K]) -> dict[str, _K]:
        """Return the records by their keys, in the order in which they were created."""
        found = ((item.key, self._parse(item, model)) for item in await self._by_age(prefix))
        return await asyncio.to_thread(lambda: {key: one for key, one in found if one is not None})

    async def _by_age(self, prefix: str) -> list[KeyValue]:
        listing = await self._store.list(prefix, timeout_s=self._timeout_s)
        return sorted(listing.items, key=lambda item: item.create_revision)

    def stamped(self, record: _K, for_s: float | None = None) -> _K:
        wall = self.connection.clock.wall()
        times = {"created_wall": wall, "ends_wall": for_s and wall + for_s}
        return record.model_copy(update={"nonce": secrets.token_hex(8), **times})

    async def leased(self, key: str, record: Kept, for_s: float) -> Put:
        """Return the write operation for a record that expires after this time."""
        lease = (await self._store.grant(for_s, timeout_s=self._timeout_s)).lease
        return Put(key, self.stamped(record, for_s).to_bytes(), lease)

    async def write(self, *operations: Put | Delete) -> None:
        await self._store.commit(Transaction((), operations), timeout_s=self._timeout_s)

    async def change(
        self,
        key: str,
        model: type[_K],
        changed: Callable[[_K | None], _K | Put | None],
        along: Sequence[Put | Delete] = (),
    ) -> _K | None:
        """Apply `changed` to a stored record, store the result, and return the old record.

        If `changed` returns None, the record is deleted.
        """
        for _ in range(TRIES):
            found = await self._store.get(key, timeout_s=self._timeout_s)
            old = self._parse(found, model)
            new = changed(old)
            if isinstance(new, Kept):
                new = Put(key, new.to_bytes(), found.lease if found and old else 0)
            compare = Unchanged(key, found.mod_revision if found else 0)
            transaction = Transaction((compare,), (new or Delete(key), *along))
            if (await self._store.commit(transaction, timeout_s=self._timeout_s)).succeeded:
                self._last_known.pop(key, None)
                return old
        raise Failure(f"conflict: {key} keeps changing", ExitCode.CONFLICT, "try again")

    async def sweep(self, prefix: str) -> None:
        """Delete the records without a lease that have expired, allowing for clock skew."""
        wall = self.connection.clock.wall() - CLOCK_SLACK_S
        for item in await self._by_age(prefix):
            with suppress(ValidationError):
                if (Kept.from_bytes(item.value).ends_wall or wall) < wall:
                    same = Unchanged(item.key, item.mod_revision)
                    await self._store.commit(Transaction((same,), (Delete(item.key),)))

    async def trim(self, prefix: str, most: int) -> None:
        """Delete the oldest records under the prefix, keeping `most`.

        The next call retries a failure.
        """
        with suppress(StoreError):
            surplus = [Delete(item.key) for item in (await self._by_age(prefix))[:-most]]
            for first in range(0, len(surplus), 100):
                await self.write(*surplus[first : first + 100])
