"""Records events (`ports.events.Events`): in the log, in a local file, and in the store.

`emit` never blocks and never raises. `publish` is the task that writes the queue to the store.
"""

import asyncio
import json
import logging
import os
from collections import Counter, deque
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import structlog

from reconciler.decide.keys import Keys
from reconciler.decide.records import EventRecord
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.events import Severity, is_retried, severity_of
from reconciler.ports.clock import Clock
from reconciler.ports.store import LeaseLost, Put, Store, StoreError, Transaction

KEEP_IN_STORE_S = 24 * 3600.0
LEASE_FOR_S = 3600.0
QUEUE_LIMIT = 2000
BATCH = 50
GATHER_S = 0.1
"""Events other than errors are batched this long, so that writes do not delay a failover's steps.
"""
UNSTORED_SHOWN = 200
FILE_LIMIT_BYTES = 16 * 1024 * 1024
LOG_LEVELS = {
    Severity.INFO: logging.INFO,
    Severity.WARNING: logging.WARNING,
    Severity.ERROR: logging.ERROR,
}
# Event fields whose names collide with those of a log line, and their replacement names.
LINE_NAMES = {"server": "about", "level": "fence_level", "event": "about_event"}
RETRIED_EVERY_S = 30.0
RETRIED_FORGOTTEN_S = 3600.0
FLUSH_S = 0.5
"""How long an agent that exits waits for the store to take its last events."""
WHOM = ("group", "resource", "server", "key", "monitor", "notifier", "process")
ONLY_LOGGED = ("monitor_timed",)
"""Events so frequent that they would crowd the others out of the store and the local file."""

LAST_WORDS = ("machine_reset", "machine_powers_off", "machine_reset_cancelled")
"""Events after which the machine may be gone before they reach the store, and their retraction.
They are written to disk at once, and the next boot stores them."""

LAST_WORDS_WITHIN = 64 * 1024
SECRET_WORDS = ("password", "secret", "token", "cluster_key")


class Journal:
    """Records the events of one agent, and queues them for the store.

    If the queue is full, its oldest events are dropped. They remain in the local file.
    """

    def __init__(self, server: str, keys: Keys, clock: Clock, path: Path) -> None:
        self._server, self._keys, self._clock, self._path = server, keys, clock, path
        self._queue: deque[EventRecord] = deque(maxlen=QUEUE_LIMIT)
        self._wake, self._urgent = asyncio.Event(), asyncio.Event()
        self._log = structlog.get_logger("reconciler").bind(server=server)
        self._lease, self._lease_until = 0, float("-inf")
        # For each retried event and its subject: when it was last recorded, and how often skipped
        # since. The oldest comes first.
        self._told: dict[tuple[object, ...], tuple[float, int]] = {}
        self.counts = Counter[str]()
        self._waits_since = clock.now()  # since when the queue has not moved
        self._recover()

    def _recover(self) -> None:
        """Write the previous boot's last events from the local file to the store.

        Storing an event twice creates no duplicate, because each event always has the same key.
        """
        try:
            with self._path.open("rb") as file:
                file.seek(max(0, self._path.stat().st_size - LAST_WORDS_WITHIN))
                lines = file.read().splitlines()
        except OSError:
            return  # there is no file yet, or the disk fails, which `emit` will report
        young = self._clock.wall() - KEEP_IN_STORE_S
        for line in lines:
            if not any(name.encode() in line for name in LAST_WORDS):
                continue
            try:
                record = EventRecord.from_bytes(line)
            except ValueError:
                continue  # truncated by the limit, or when the machine ended
            if record.name in LAST_WORDS and record.at_wall > young:
                self._queue.append(record)
                self._wake.set()

    def emit(self, name: str, /, **fields: Any) -> None:
        self.counts[name] += 1
        if is_retried(name):
            left_out = self._left_out(name, fields)
            if left_out is None:
                return
            fields |= {"repeated": left_out} if left_out else {}
        safe = {k: v for k, v in fields.items() if not any(w in k.lower() for w in SECRET_WORDS)}
        about = {LINE_NAMES.get(k, k): v for k, v in safe.items()}
        self._log.log(LOG_LEVELS[severity_of(name)], name, **about)
        if name in ONLY_LOGGED:
            return
        wall = self._clock.wall()
        record = EventRecord(
            id=ulid(wall, os.urandom(RANDOM_BYTES)),
            name=name,
            server=self._server,
            at_wall=wall,
            fields=json.loads(json.dumps(safe, default=str)),
        )
        self._append(record)
        if not self._queue:
            self._waits_since = self._clock.now()
        self._queue.append(record)
        self._wake.set()
        if severity_of(name) is Severity.ERROR:
            self._urgent.set()

    def unstored(self, for_s: float) -> tuple[EventRecord, ...]:
        """Return the newest queued events if store writes have failed for `for_s` seconds."""
        if self._clock.now() - self._waits_since < for_s:
            return ()
        return tuple(self._queue)[-UNSTORED_SHOWN:]

    def mark_notified(self, ids: Iterable[str], notifier: str) -> None:
        """Mark queued events as notified, so that no other server sends them again later."""
        sent = set(ids)
        for record in self._queue:
            if record.id in sent:
                record.fields.setdefault("notified", []).append(notifier)

    def _left_out(self, name: str, fields: Mapping[str, Any]) -> int | None:
        """Return how many similar events were skipped since the last recorded one.

        Return None if this event must be skipped too. Without skipping, the first events of a long
        store outage would be pushed out of the queue.
        """
        like = (name, *(fields.get(word) for word in WHOM))
        now = self._clock.now()
        told_at, left_out = self._told.get(like, (float("-inf"), 0))
        if now - told_at < RETRIED_EVERY_S:
            self._told[like] = (told_at, left_out + 1)
            return None
        self._told.pop(like, None)
        self._told[like] = (now, 0)
        while now - self._told[oldest := next(iter(self._told))][0] > RETRIED_FORGOTTEN_S:
            del self._told[oldest]  # its subject may no longer exist
        return left_out

    def _append(self, record: EventRecord) -> None:
        line = record.to_bytes() + b"\n"
        try:
            if self._path.exists() and self._path.stat().st_size > FILE_LIMIT_BYTES:
                self._path.replace(self._path.with_suffix(".1.jsonl"))
            flags = os.O_RDWR | os.O_CREAT | os.O_APPEND
            descriptor = os.open(self._path, flags, 0o600)
            try:
                size = os.fstat(descriptor).st_size
                if size and os.pread(descriptor, 1, size - 1) != b"\n":
                    line = b"\n" + line  # a full disk or a power loss has cut the last line short
                os.write(descriptor, line)
                if record.name in LAST_WORDS:
                    os.fsync(descriptor)
            finally:
                os.close(descriptor)
        except OSError as error:
            # A full disk must not stop a failover. The log and the store still get the event.
            self._log.warning("event_not_filed", error=str(error))

    async def publish(self, store: Store) -> None:
        """Write events to the store in batches, under a lease that expires them. Never returns."""
        while True:
            await self._wake.wait()
            with suppress(TimeoutError):
                async with asyncio.timeout(GATHER_S):
                    await self._urgent.wait()
            self._urgent.clear()
            self._wake.clear()
            while self._queue:
                is_last = len(self._queue) < BATCH
                if not await self._store_batch(store):
                    await self._clock.sleep(1.0)
                elif is_last:
                    break  # what came meanwhile has set `_wake`, and is gathered too

    async def flush(self, store: Store) -> None:
        """Store the queued events after `publish` has ended.

        Give up at the first failure or after `FLUSH_S`, and do not try if the store has not taken
        events for as long. The events remain in the local file.
        """
        if self.unstored(FLUSH_S):
            return
        try:
            async with asyncio.timeout(FLUSH_S):
                while self._queue and await self._store_batch(store):
                    pass
        except TimeoutError:
            self._log.warning("events_not_stored", error=f"no answer within {FLUSH_S} s")

    async def _store_batch(self, store: Store) -> bool:
        """Move the oldest events from the queue to the store. Return whether that succeeded."""
        batch = [self._queue[i] for i in range(min(BATCH, len(self._queue)))]
        try:
            await self._write(store, batch)
        except StoreError as error:
            if isinstance(error, LeaseLost):
                self._lease_until = float("-inf")
            self._log.warning("events_not_stored", error=str(error))
            return False
        self._waits_since = self._clock.now()
        for record in batch:
            if self._queue and self._queue[0] is record:
                self._queue.popleft()
        return True

    async def _write(self, store: Store, batch: list[EventRecord]) -> None:
        now = self._clock.now()
        if now >= self._lease_until:
            proof = await store.grant(KEEP_IN_STORE_S)
            self._lease, self._lease_until = proof.lease, now + LEASE_FOR_S
        puts = tuple(Put(self._keys.event(r.id), r.to_bytes(), self._lease) for r in batch)
        await store.commit(Transaction((), puts))
