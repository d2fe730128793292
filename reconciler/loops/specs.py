"""Watches the store for new spec revisions. Each revision is read and validated as a whole."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable

from reconciler.decide.effective_specs import specs_of
from reconciler.decide.keys import Keys
from reconciler.decide.snapshot import Specs
from reconciler.ports.clock import Clock
from reconciler.ports.events import Events
from reconciler.ports.store import Store, StoreError
from specs.errors import SpecErrors
from specs.loading.load import SpecSet

RETRY_S = 0.5

ReadHead = Callable[[], Awaitable[tuple[int, SpecSet] | None]]


class RepositorySpecs:
    """Provides the agent with each new spec revision from the store.

    `read_head` returns the current revision's number and its specs, or None before the first
    `apply`. `on_refusal` receives the reason why a revision cannot be loaded.
    """

    def __init__(
        self,
        store: Store,
        keys: Keys,
        clock: Clock,
        events: Events,
        read_head: ReadHead,
        on_refusal: Callable[[str], None],
    ) -> None:
        self._store, self._keys, self._clock, self._events = store, keys, clock, events
        self._read_head, self._on_refusal = read_head, on_refusal
        self._seen = 0

    async def changes(self) -> AsyncIterator[Specs]:
        """Yield each new revision; see `ports.specs.SpecSource`.

        A revision that cannot be read is reported, and the last one stays in force.
        """
        async for batch in self._store.watch(self._keys.head):
            if batch.stale_reason is not None or not batch.changes:
                continue
            specs = await self._read_until_known()
            if specs is not None:
                yield specs

    async def _read_until_known(self) -> Specs | None:
        while True:
            try:
                found = await self._read_head()
            except StoreError as error:
                self._events.emit("specs_read_failed", error=str(error))
                await self._clock.sleep(RETRY_S)
                continue
            except (SpecErrors, ValueError) as errors:
                # A newer or damaged tool wrote it: report this, and keep the specs that are in
                # force.
                self._events.emit("specs_refused", error=str(errors))
                self._on_refusal(str(errors))
                return None
            if found is None or found[0] == self._seen:
                return None
            revision, spec_set = found
            self._seen = revision
            return await asyncio.to_thread(_indexed, spec_set, revision)


def _indexed(found: SpecSet, revision: int) -> Specs | None:
    if (specs := specs_of(found, revision)) is not None:
        specs.build_indexes()
    return specs
