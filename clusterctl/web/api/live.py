"""Keeps the cluster state current with one store watch that all clients share.

The watch runs only while there are clients.
"""

import asyncio
from collections.abc import Callable, Hashable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any, TypeVar, cast

from clusterctl.access.outputs import event_without_output, records_without_output
from clusterctl.access.roles import ANY_GROUP, Caller, Role
from clusterctl.access.visibility import visible_events, visible_state
from clusterctl.client.connection import Connection
from clusterctl.client.objects import KINDS
from clusterctl.client.watches import close
from clusterctl.views.cluster_state import ClusterState, parse_kinds
from clusterctl.views.events import parse_event
from clusterctl.views.health import Health, cluster_health
from clusterctl.views.stored import StoredRecords, read_records
from reconciler.decide.records import EventRecord
from reconciler.ports.store import (
    KeyValue,
    Listing,
    MemberHealth,
    Store,
    StoreError,
    Unavailable,
    WatchBatch,
)
from reconciler.spec_revisions import StoredSet
from specs.loading.load import TypeCatalogue

LINGER_S = 120.0
MEMBERS_EVERY_S = 2.0
FIRST_VIEW_S = 20.0
GATHER_S = 0.02
AGE_S = 10.0
"""Maximum age of a view, which must be rebuilt because it contains ages."""

_T = TypeVar("_T")


@dataclass(frozen=True, eq=False)
class View:
    """The cluster state at one `revision` of the store.

    `stale_since` is the time since which the state may be out of date. `event_revisions` maps event
    ids to their store revisions.
    """

    cluster: ClusterState
    members: tuple[MemberHealth, ...] = ()
    events: tuple[EventRecord, ...] = ()
    event_revisions: Mapping[str, int] = field(default_factory=dict)
    revision: int = 0
    stale_since: float | None = None
    stale_reason: str = ""
    _memos: dict[Hashable, Any] = field(default_factory=dict, init=False)

    @cached_property
    def health(self) -> Health:
        return cluster_health(self.cluster, self.members)

    def memo(self, key: Hashable, make: Callable[[], _T]) -> _T:
        """Compute a value from this view once, and cache it for all clients."""
        if key not in self._memos:
            self._memos[key] = make()
        return cast(_T, self._memos[key])

    def seen_by(self, caller: Caller) -> "View":
        return self.memo((caller.role, caller.groups), lambda: self._cut(caller))

    def _cut(self, caller: Caller) -> "View":
        cluster, events = self.cluster, self.events
        if caller.groups:
            events = tuple(visible_events(events, cluster.specs, caller.groups))
            cluster = visible_state(cluster, caller.groups)
        if not caller.may(Role.OPERATOR, ANY_GROUP):
            events = tuple(map(event_without_output, events))
            cluster = replace(cluster, records=records_without_output(cluster.records))
        return replace(self, cluster=cluster, events=events)


class _Copy:
    """A local copy of the watched keys, from which the specs can be read without a quorum."""

    def __init__(self, items: Mapping[str, KeyValue]) -> None:
        self._items = dict(items)

    async def get(self, key: str, **_limits: object) -> KeyValue | None:
        return self._items.get(key)

    async def list(self, prefix: str, **_limits: object) -> Listing:
        keys = sorted(key for key in self._items if key.startswith(prefix))
        return Listing(0, tuple(self._items[key] for key in keys))


class _Follower:
    """One store watch. It starts with the first client, and stops a while after the last leaves."""

    def __init__(
        self, connection: Connection, types: TypeCatalogue, on_silence: Callable[[bool], None]
    ) -> None:
        self._connection, self._types, self._on_silence = connection, types, on_silence
        self._items: dict[str, KeyValue] = {}
        self._events: dict[str, tuple[int, EventRecord]] = {}
        self._next = View(ClusterState(StoredSet(0), StoredRecords(), 0.0))
        self._has_listed = False
        self._changed, self._has_members = asyncio.Event(), asyncio.Event()
        self.view: View | None = None
        self.error: Exception | None = None
        self.published = asyncio.Event()
        self.used_at = connection.clock.now()
        self.task = asyncio.create_task(self._run())

    async def _run(self) -> None:
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(self._watch()), group.create_task(self._publish())]
                await self._ask_members()
                for task in tasks:
                    task.cancel()
        except ExceptionGroup as errors:
            self.error = errors.exceptions[0]
        finally:
            self.view, self._items, self._events = None, {}, {}
            self.published.set()

    async def _ask_members(self) -> None:
        clock = self._connection.clock
        while clock.now() - self.used_at < LINGER_S:
            with suppress(StoreError):
                found = await self._connection.store.members()
                self._update(members=tuple(replace(one, answered_at=0.0) for one in found))
            self._has_members.set()
            if self.view is not None and abs(clock.wall() - self.view.cluster.wall) > AGE_S:
                self._changed.set()
            await clock.sleep(MEMBERS_EVERY_S)

    async def _watch(self) -> None:
        keys = self._connection.keys
        batches = self._connection.store.watch(keys.root, start=keys.events)
        try:
            async for batch in batches:
                self._on_silence(bool(batch.stale_reason))
                if batch.stale_reason:
                    await self._go_stale(batch.stale_reason)
                    continue
                if not self._has_listed:
                    self._items, self._events = {}, {}
                if batch.changes or not self._has_listed:
                    self._take(batch)
                self._has_listed = True
                self._update(stale_since=None, stale_reason="")
        finally:
            await close(batches)

    async def _go_stale(self, reason: str) -> None:
        store, keys = self._connection.store, self._connection.keys
        if self._next.stale_since is not None:
            return
        since = self._connection.clock.wall()
        if not self._has_listed:
            listing = await store.list_unconfirmed(keys.root, start=keys.events)
            self._take(WatchBatch(listing.revision, tuple((i.key, i) for i in listing.items)))
            # The time of the quorum loss is unknown, but there was a quorum at the last event.
            since = min(since, max((e.at_wall for _, e in self._events.values()), default=since))
        self._update(stale_since=since, stale_reason=reason.split("; last error")[0])

    def _take(self, batch: WatchBatch) -> None:
        for key, item in batch.changes:
            self._items.pop(key, None)
            self._events.pop(key, None)
            if item is not None and not key.startswith(self._connection.keys.events):
                self._items[key] = item
            elif item is not None and (event := parse_event(item)) is not None:
                self._events[key] = (item.create_revision, event)
        self._next = replace(self._next, revision=batch.revision)
        self._changed.set()

    def _update(self, **values: Any) -> None:
        if any(getattr(self._next, name) != value for name, value in values.items()):
            self._next = replace(self._next, **values)
            self._changed.set()

    async def _publish(self) -> None:
        keys, clock = self._connection.keys, self._connection.clock
        head, stored, specs = None, StoredSet(0), None
        await self._has_members.wait()
        while await self._changed.wait():
            while specs is None or head != self._items.get(keys.head):
                head, copy = self._items.get(keys.head), cast(Store, _Copy(self._items))
                stored = await replace(self._connection, store=copy).repository.read()
                specs = await asyncio.to_thread(parse_kinds, stored, KINDS, self._types)
            self._changed.clear()
            if not self._has_listed and self._next.stale_since is None:
                continue
            began, wanted = clock.now(), (keys.run, keys.status)
            pairs = ((key, one.value) for key, one in self._items.items() if key.startswith(wanted))
            self.view = replace(
                self._next,
                cluster=ClusterState(stored, read_records(keys, pairs), clock.wall(), specs),
                events=tuple(self._events[key][1] for key in sorted(self._events)),
                event_revisions={event.id: at for at, event in self._events.values()},
            )
            self.published.set()
            self.published = asyncio.Event()
            await clock.sleep(max(GATHER_S, 3 * (clock.now() - began)))


class Live:
    """Provides the newest view of the cluster.

    The callback `on_silence` is told whether the store has stopped responding.
    """

    def __init__(
        self, connection: Connection, types: TypeCatalogue, on_silence: Callable[[bool], None]
    ) -> None:
        self._start = partial(_Follower, connection, types, on_silence)
        self._clock = connection.clock
        self._follower: _Follower | None = None

    @property
    def latest(self) -> View | None:
        return self._follower.view if self._follower else None

    async def view(self) -> View:
        return await self.until(lambda _: True, FIRST_VIEW_S)

    async def until(self, holds: Callable[[View], bool], timeout_s: float) -> View:
        """Return the first view that meets the condition, or the newest one on timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while (follower := self._following()).view is None or not holds(follower.view):
                    await follower.published.wait()
                    if follower.error is not None:
                        raise follower.error
        if self.latest is None:
            raise Unavailable("the cluster state has not been loaded yet")
        return self.latest

    def _following(self) -> _Follower:
        if self._follower is None or self._follower.task.done():
            self._follower = self._start()
        self._follower.used_at = self._clock.now()
        return self._follower

    async def close(self) -> None:
        if self._follower is not None:
            self._follower.task.cancel()
            await asyncio.wait([self._follower.task])
