"""Keeps this server's cache of the store's records under run/ and status/.

etcd watches update it. It may be stale, so every record that a decision's safety depends on is
compared again in the transaction. Records can differ in age: status/ has its own watch, and a
failed transaction updates those that it compared.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from pydantic import ValidationError

from reconciler.decide.keys import Keys
from reconciler.decide.records import GroupStatus, MonitorStatus, Record, ServerFacts
from reconciler.decide.records.links import LinkReport
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.records.readiness import ServerReadiness
from reconciler.decide.records.strays import StrayReport
from reconciler.decide.records.table import ON_SERVERS, RUN, SINGLES
from reconciler.decide.snapshot import Stored
from reconciler.ports.clock import Clock
from reconciler.ports.events import Events
from reconciler.ports.store import KeyValue, Store, StoreError, WatchBatch


class StoreCache:
    """A cache of the store's records, parsed and indexed by name.

    `on_record` is called for each changed record, then `on_change` once after each batch with
    changes, and after the first listing of status/.
    """

    def __init__(
        self,
        keys: Keys,
        store: Store,
        clock: Clock,
        events: Events,
        on_change: Callable[[], None],
        on_record: Callable[[str, str, Stored[Any] | None], None],
    ) -> None:
        self._keys, self._store, self._clock, self._events = keys, store, clock, events
        self._on_change, self._on_record = on_change, on_record
        self.maps: dict[str, dict[str, Stored[Any]]] = {name: {} for name in RUN}
        self.singles: dict[str, Stored[Any] | None] = dict.fromkeys(SINGLES)
        self.group_status: dict[tuple[str, str], GroupStatus] = {}
        self.monitor_status: dict[tuple[str, str], MonitorStatus] = {}
        self.mirror_status: dict[tuple[str, str], MirrorStatus] = {}
        self.readiness: dict[str, ServerReadiness] = {}
        self.links: dict[str, LinkReport] = {}
        self.strays: dict[str, StrayReport] = {}
        self._of_servers: dict[str, dict[tuple[str, str], Any]] = {
            "groups": self.group_status,
            "monitors": self.monitor_status,
            "mirrors": self.mirror_status,
        }
        self.clock_offsets: dict[str, float] = {}  # seconds that another server's clock is ahead
        self.revision = 0
        self.changes = 0  # counts whatever may have changed a record
        self.store_id = ""
        self.fresh_at = float("-inf")
        # When a session was seen to end, and since when no session can have come and gone unseen.
        self.absent_since: dict[str, float] = {}
        self.complete_since: float | None = None
        self.synced = asyncio.Event()
        self.status_synced = asyncio.Event()
        # Keys with an unreadable value, and its revision. They count as unknown, never as absent.
        self.unreadable: dict[str, int] = {}
        # Deleted keys with their last revision, so that a late batch cannot bring them back.
        self._gone: dict[str, int] = {}
        self.run_revision = 0  # the watch of run/ has reported everything up to this revision

    async def follow_run(self) -> None:
        """Watch the keys under run/ forever. Raises only `Denied`."""
        async for batch in self._store.watch(self._keys.run):
            if batch.listed:
                self.begin_anew()
            if batch.stale_reason is None:
                self.run_revision = batch.revision
            self._take(batch)
            if batch.stale_reason is None:
                self.fresh_at = self._clock.now()
                self.synced.set()

    def begin_anew(self) -> None:
        """Reset the recorded end times of sessions, as the watch may have missed changes."""
        self.absent_since.clear()
        self.complete_since = self._clock.now()

    async def follow_status(self) -> None:
        """Watch the keys under status/ forever. Raises only `Denied`."""
        async for batch in self._store.watch(self._keys.status):
            self._take(batch)
            if batch.stale_reason is None and not self.status_synced.is_set():
                self.status_synced.set()
                self._on_change()  # decisions wait for this listing, even if it is empty

    def _take(self, batch: WatchBatch) -> None:
        if batch.stale_reason is not None:
            self._events.emit("store_watch_stale", reason=batch.stale_reason)
            return
        for key, item in batch.changes:
            self._take_change(key, item, batch.revision)
        self.revision = max(self.revision, batch.revision)
        self.store_id = self._store.store_id
        if batch.changes:
            self._on_change()

    def _take_change(self, key: str, item: KeyValue | None, revision: int) -> None:
        """Apply one change from a watch batch to the cache.

        The changes of a batch are in order, but share one revision. A deleted key may be created
        again in the same batch, so no tombstone is kept for it. A deletion found by a direct read
        does get a tombstone, so that older events from the watch cannot bring the key back.
        """
        self.put(key, item, revision)
        if item is None and self._gone.get(key, 0) <= revision:
            self._gone.pop(key, None)

    def apply_own(self, key: str, value: bytes | None, revision: int) -> None:
        """Apply this agent's own confirmed write to the cache, before the watch reports it."""
        item = None
        if value is not None:
            item = KeyValue(key, value, create_revision=revision, mod_revision=revision)
        self.put(key, item, revision)

    def put(self, key: str, item: KeyValue | None, revision: int) -> None:
        self.changes += 1
        path = self._keys.parse(key)
        if path[0] == "status":
            self._put_status(key, path, item)
            return
        if path[0] != "run" or len(path) < 2:
            return
        model = RUN.get(path[1]) or SINGLES.get(path[1])
        if model is None or len(path) != (2 if path[1] in SINGLES else 3):
            return
        stored = self._current(path)
        held = stored.mod_revision if stored else self.unreadable.get(key)
        if item is None:
            if held is None or held > revision:
                return
            self._gone[key] = revision
            self.unreadable.pop(key, None)
            if path[1] == "sessions":
                self.absent_since[path[2]] = self._clock.now()
            self._assign(path, None)
            return
        if held is None and revision < self.run_revision:
            return  # a late answer: the watch has seen the key deleted, and will not say so again
        if item.mod_revision <= (held if held is not None else self._gone.get(key, 0)):
            return
        self._gone.pop(key, None)
        if path[1] == "sessions":
            self.absent_since.pop(path[2], None)
        record = self._parse(key, item.value, model)
        if record is None:
            # Forget the last readable version: it is out of date, and must not be used for
            # decisions.
            self.unreadable[key] = item.mod_revision
            self._assign(path, None)
            return
        self.unreadable.pop(key, None)
        self._assign(path, Stored(record, item.mod_revision, self._clock.now()))

    def _current(self, path: tuple[str, ...]) -> Stored[Any] | None:
        if path[1] in SINGLES:
            return self.singles[path[1]]
        return self.maps.get(path[1], {}).get(path[2]) if len(path) > 2 else None

    def _assign(self, path: tuple[str, ...], stored: Stored[Any] | None) -> None:
        if path[1] in SINGLES:
            self.singles[path[1]] = stored
            self._on_record(path[1], "", stored)
            return
        table = self.maps[path[1]]
        if stored is None:
            table.pop(path[2], None)
        else:
            table[path[2]] = stored
        self._on_record(path[1], path[2], stored)

    def _put_status(self, key: str, path: tuple[str, ...], item: KeyValue | None) -> None:
        if len(path) == 3 and path[2] == "facts":
            self._compare_clocks(key, path[1], item)
            return
        if len(path) == 3 and path[2] == "readiness":
            self._put_report(key, item, ServerReadiness, self.readiness, path[1])
        if len(path) == 3 and path[2] == "links":
            self._put_report(key, item, LinkReport, self.links, path[1])
        if len(path) == 3 and path[2] == "strays":
            self._put_report(key, item, StrayReport, self.strays, path[1])
        if len(path) == 4 and path[2] in ON_SERVERS:
            table = self._of_servers[path[2]]
            self._put_report(key, item, ON_SERVERS[path[2]], table, (path[1], path[3]))

    def _put_report(
        self,
        key: str,
        item: KeyValue | None,
        model: type[Record],
        table: dict[Any, Any],
        where: object,
    ) -> None:
        self.unreadable.pop(key, None)
        table.pop(where, None)
        if item is None:
            return
        record = self._parse(key, item.value, model)
        if record is None:
            self.unreadable[key] = item.mod_revision
        else:
            table[where] = record

    def _compare_clocks(self, key: str, server: str, item: KeyValue | None) -> None:
        """Record the offset of another server's clock.

        Only records that arrive through the watch are used, because records in a listing may be of
        any age.
        """
        if item is None or not self.status_synced.is_set():
            return
        facts = self._parse(key, item.value, ServerFacts)
        if isinstance(facts, ServerFacts):
            self.clock_offsets[server] = facts.at_wall - self._clock.wall()

    def _parse(self, key: str, value: bytes, model: type[Record]) -> Record | None:
        try:
            record = model.from_bytes(value)
        except ValidationError as error:
            self._events.emit("record_unreadable", key=key, error=str(error.errors()[0]["msg"]))
            return None
        return record

    async def reread(self, *, timeout_s: float = 5.0) -> bool:
        """List run/ again without waiting for the watch, which may be far behind.

        Return False if the store did not answer.
        """
        try:
            listing = await self._store.list(self._keys.run, timeout_s=timeout_s)
        except StoreError as error:
            self._events.emit("store_read_failed", error=str(error))
            return False
        present = {item.key for item in listing.items}
        for key in self._known_keys() - present:
            self.put(key, None, listing.revision)
        for item in listing.items:
            self.put(item.key, item, listing.revision)
        self._on_change()
        return True

    def _known_keys(self) -> set[str]:
        """Return the keys of all known records under run/, including the unreadable ones."""
        run = self._keys.run
        found = {f"{run}{kind}/{name}" for kind, table in self.maps.items() for name in table}
        found |= {f"{run}{kind}" for kind, stored in self.singles.items() if stored is not None}
        return found | {key for key in self.unreadable if key.startswith(run)}
