"""Reads a lab's store from this process.

A command computes for a second before it reads anything. On two cores, a benchmark that asked with
commands would mostly measure them.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.settings import Choice
from clusterctl.client.watches import close
from clusterctl.lab.demo.story import STEP_S, Lab
from clusterctl.views.cluster_state import read_run
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import EventRecord
from reconciler.decide.ulid import RANDOM_BYTES, ulid

AGAIN_S = 0.2


class Observer:
    """Each wait raises `TimeoutError` after `STEP_S`."""

    def __init__(self, lab: Lab, connection: Connection) -> None:
        self.lab, self.store, self._connection = lab, connection.store, connection
        self.repository = connection.repository

    async def records(self, holds: Callable[[StoredRecords], object] = bool) -> StoredRecords:
        """Return the records as soon as the condition holds."""
        async with asyncio.timeout(STEP_S):
            while not holds(records := await read_run(self._connection)):
                await self._connection.clock.sleep(AGAIN_S)
        return records

    async def leader(self) -> str:
        """Return the server that leads the store, once all members answer."""
        async with asyncio.timeout(STEP_S):
            while True:
                members = await self.store.members()
                leaders = [member.server for member in members if member.is_leader]
                if leaders and all(member.reachable for member in members):
                    return leaders[0]
                await self._connection.clock.sleep(AGAIN_S)

    async def events(self, since: float, last: str, count: int = 1) -> list[EventRecord]:
        """Return the events since a wall time in order, once `count` are named `last`."""
        keys, found = self._connection.keys, list[EventRecord]()
        batches = self.store.watch(keys.events, start=keys.event(ulid(since, bytes(RANDOM_BYTES))))
        try:
            async with asyncio.timeout(STEP_S):
                while sum(event.name == last for event in found) < count:
                    changes = (await anext(batches)).changes
                    found += [EventRecord.from_bytes(item.value) for _, item in changes if item]
        finally:
            await close(batches)
        return sorted(found, key=lambda event: event.at_wall)


@asynccontextmanager
async def observing(lab: Lab) -> AsyncIterator[Observer]:
    choice = Choice(context=str(lab.directory / "context.yaml"))
    async with connected(CliContext(choice)) as connection:
        yield Observer(lab, connection)
