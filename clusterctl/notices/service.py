"""Watches the specs and events, runs an outbox for each Notifier, and serves `notify`."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from clusterctl.client.connection import Connection
from clusterctl.client.watches import close
from clusterctl.notices.channels import SendError, bounded, lamp, module_of, send
from clusterctl.notices.identify import ChassisLights
from clusterctl.notices.notice import Item, Notice
from clusterctl.notices.outbox import Outbox
from clusterctl.sidecar import AgentLink, wait
from clusterctl.views.events import parse_event
from reconciler.decide.records import EventRecord
from reconciler.events import Severity
from reconciler.ports.store import KeyValue, StoreError, WatchBatch

REQUEST_LIFE_S = 60.0
"""A request that was made before this process began is answered only if it is this young."""


class NoticeService:
    """Runs all configured Notifiers on this server."""

    def __init__(self, link: AgentLink, connection: Connection) -> None:
        self._link, self._connection = link, connection
        self._me = link.setup.config.server
        self._outboxes: dict[str, Outbox] = {}
        self._running: dict[str, asyncio.Task[None]] = {}
        self._events: dict[str, KeyValue] = {}  # for Notifiers that are applied later
        self._requests: dict[str, EventRecord] = {}

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._follow_events())
            tasks.create_task(self._follow_records())
            while True:
                await self._follow_specs(tasks)
                self._start_requests(tasks)
                await wait(self._link.changed, None)

    async def _follow_specs(self, tasks: asyncio.TaskGroup) -> None:
        wanted = self._link.setup.notifiers
        for name, outbox in tuple(self._outboxes.items()):
            if name in wanted and wanted[name].identify == outbox.spec.identify:
                outbox.configure(wanted[name])
            else:
                del self._outboxes[name]
                self._running.pop(name).cancel()
        for name in sorted(wanted.keys() - self._outboxes.keys()):
            since, stored = await self._beginning(name)
            if (spec := self._link.setup.notifiers.get(name)) is None:
                continue
            if not spec.identify:
                module_of(spec)  # now, so that the first notice does not wait for an import
            kind = ChassisLights if spec.identify else Outbox
            outbox = self._outboxes[name] = kind(name, self._link, self._connection, since)
            if stored is not None:
                outbox.take_record(stored)
            for item in self._events.values():
                if (event := parse_event(item)) is not None:
                    outbox.take_event(event, item.create_revision)
            self._running[name] = tasks.create_task(outbox.run())

    async def _beginning(self, name: str) -> tuple[int, KeyValue | None]:
        """Return the store revision of the last apply, and the Notifier's delivery record."""
        store, keys = self._connection.store, self._connection.keys
        with suppress(StoreError):
            head = await store.get(keys.head)
            return head.mod_revision if head else 0, await store.get(keys.delivery(name))
        return 0, None  # this server's own events must be sent meanwhile; the watch brings the rest

    @asynccontextmanager
    async def _watch(self, prefix: str) -> AsyncIterator[AsyncIterator[WatchBatch]]:
        batches = self._connection.store.watch(prefix)
        try:
            yield batches
        finally:
            await close(batches)

    async def _follow_records(self) -> None:
        prefix = self._connection.keys.delivery("")
        async with self._watch(prefix) as batches:
            async for batch in batches:
                for key, item in batch.changes:
                    if item and (outbox := self._outboxes.get(key.removeprefix(prefix))):
                        outbox.take_record(item)

    async def _follow_events(self) -> None:
        async with self._watch(self._connection.keys.events) as batches:
            async for batch in batches:
                is_history = not self._events
                stored = (item for _, item in batch.changes if item is not None)
                for item in sorted(stored, key=lambda item: item.create_revision):
                    self._take(item, is_history=is_history)
                for key in (key for key, item in batch.changes if item is None):
                    self._events.pop(key, None)

    def _take(self, item: KeyValue, *, is_history: bool) -> None:
        if item.key in self._events or (event := parse_event(item)) is None:
            return
        self._events[item.key] = item
        for outbox in self._outboxes.values():
            outbox.take_event(event, item.create_revision)
        if event.name == "notify_requested" and self._me in event.fields["servers"]:
            if not is_history or self._connection.clock.wall() - event.at_wall < REQUEST_LIFE_S:
                self._requests[event.id] = event
                self._link.changed.set()
        elif event.name == "notify_answered":
            if event.server == self._me:
                self._requests.pop(event.fields["request"], None)
            if event.fields["ok"] and not is_history and event.fields["notifier"] in self._outboxes:
                self._outboxes[event.fields["notifier"]].retry_now()

    def _start_requests(self, tasks: asyncio.TaskGroup) -> None:
        if self._link.changed.is_set():
            return  # the outboxes may be behind the specs; the next round begins at once
        for request in tuple(self._requests.values()):
            if request.fields["revision"] <= self._link.setup.revision:
                del self._requests[request.id]
                for name in self._outboxes.keys() & request.fields["notifiers"]:
                    tasks.create_task(self._answer(request, self._outboxes[name]))

    async def _answer(self, request: EventRecord, outbox: Outbox) -> None:
        began = self._connection.clock.now()
        try:
            ok, detail = True, await self._carry_out(request, outbox)
        except SendError as error:
            ok, detail = False, str(error)
        self._link.emit(
            "notify_answered",
            request=request.id,
            notifier=outbox.name,
            ok=ok,
            detail=detail,
            duration_ms=round((self._connection.clock.now() - began) * 1000, 1),
        )

    async def _carry_out(self, request: EventRecord, outbox: Outbox) -> str:
        spec = outbox.spec
        if isinstance(outbox, ChassisLights):
            return await outbox.test()
        if request.fields["action"] == "off" and spec.lamp is not None:
            return await bounded(lamp.run_command(spec.lamp, spec.lamp.clear), spec.timeout)
        event = EventRecord(
            id=f"{request.id}-{outbox.name}-{self._me}",
            name="test",
            server=self._me,
            at_wall=request.at_wall,
            fields={"message": f"{request.fields['who']} sent this test message; nothing is wrong"},
        )
        severity = Severity.WARNING if spec.lamp else Severity.INFO  # a lamp shows no info
        item = Item(event, severity, f"notifier/{outbox.name}")
        return await send(spec, Notice(self._link.setup.config.cluster, self._me, (item,)))
