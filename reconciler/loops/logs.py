"""Answers requests from `clusterctl` for logs, resource usage and recorded decisions."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing, suppress

from reconciler.decide.records.logs import LogBatch, LogQuery
from reconciler.loops.state import AgentState
from reconciler.ports.store import Put, StoreError, Transaction
from specs.resource import Resource

AT_ONCE = 8
TRIES = 5

Answers = Callable[[LogQuery, Mapping[str, Resource]], AsyncGenerator[bytes, None]]


class LogsLoop:
    """Runs one task for each log, usage or decision request that is addressed to this server."""

    def __init__(self, state: AgentState, answers: Answers) -> None:
        self._state, self._answers = state, answers
        self._wake = state.new_wake()
        self._free = asyncio.Semaphore(AT_ONCE)

    async def run(self) -> None:
        begun: dict[str, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._wake.clear()
                asked = self._state.cache.maps["inquiries"]
                for name in begun.keys() - asked.keys():
                    begun.pop(name).cancel()
                for name in asked.keys() - begun.keys():
                    query, lease = asked[name].record.logs, asked[name].record.lease
                    if query and self._state.me in query.servers and self._is_ready(query):
                        begun[name] = tasks.create_task(self._answer(name, query, lease))
                await self._wake.wait()

    def _is_ready(self, query: LogQuery) -> bool:
        """Return whether the query can be answered now.

        Most queries must wait for the specs, which name the systemd units. A query for the agent's
        own log does not wait, because that log may say why no specs arrive.
        """
        return self._state.specs is not None or query.agent

    async def _answer(self, name: str, query: LogQuery, lease: int) -> None:
        specs, note = self._state.specs, f"the agent is busy with {AT_ONCE} other requests"
        if not self._free.locked():
            batches = self._answers(query, specs.resources if specs else {})
            try:
                async with self._free, aclosing(batches):
                    async for batch in batches:
                        await self._send(name, batch, lease)
            except (OSError, ValueError) as error:
                note = f"the process that reads the logs failed: {error}"
            else:
                return
        await self._send(name, LogBatch(note=note).to_bytes(), lease)

    async def _send(self, name: str, batch: bytes, lease: int) -> None:
        """Write one batch of an answer to the store.

        Batches are numbered, so that `clusterctl` can detect lost or duplicate batches.
        """
        state = self._state
        put = Put(state.keys.log_batch(state.me, name), batch, lease)
        for _ in range(TRIES):
            with suppress(StoreError):
                await state.store.commit(Transaction((), (put,)))
                return
            await state.clock.sleep(0.5)
