"""Fetches logs from the servers through the store, and merges them chronologically."""

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import NamedTuple

from pydantic import ValidationError

from clusterctl.client.connection import Connection
from clusterctl.client.watches import close, tell_silence
from reconciler.decide.records.logs import LogBatch, LogQuery
from reconciler.decide.records.readiness import Inquiry
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.ports.store import LeaseLost, Put, StoreError, Transaction, WatchBatch
from specs.instances import instance_name

REPLY_TIMEOUT_S = 10.0
LEASE_S = 30.0
HOLD_S = 1.0
"""How long a followed line waits for earlier lines of other servers."""


class LogLine(NamedTuple):
    at_wall: float
    server: str
    source: str
    text: str


def lines_of(server: str, batch: LogBatch) -> list[LogLine]:
    """Return a batch's lines. Those of an instance get the name of its resource."""
    suffix = instance_name("", server)
    return [LogLine(at, server, name.removesuffix(suffix), text) for at, name, text in batch.lines]


@dataclass(frozen=True)
class Logs:
    """The fetched logs.

    `notes` say for each server what is missing. The `silent` servers did not respond at all.
    """

    lines: list[LogLine]
    notes: Mapping[str, str]
    silent: frozenset[str]


class Answers:
    """The log lines that the servers have sent for one request.

    `latest` has each server's last batch.
    """

    def __init__(self, connection: Connection, query: LogQuery) -> None:
        self._connection, self._query = connection, query
        self.latest: dict[str, LogBatch] = {}
        self._arrived = asyncio.Event()
        self._held: list[tuple[float, LogLine]] = []
        self._notes: dict[str, str] = {}
        self._newest: dict[str, float] = {}
        self._there: set[str] = set()

    def add(self, server: str, batch: LogBatch) -> None:
        last, self.latest[server] = self.latest.get(server), batch
        if batch == last:
            return
        lines = lines_of(server, batch)
        if batch.number == 0:  # a new agent begins with the last lines again
            lines = [line for line in lines if line.at_wall > self._newest.get(server, 0.0)]
        if last is not None and batch.number != last.number + 1:
            self._notes[server] = "the server responds again; log lines may be missing"
        if batch.note:
            self._notes[server] = batch.note
        if lines:
            self._newest[server] = lines[-1].at_wall
        self._held += [(self._connection.clock.now(), line) for line in lines]
        self._arrived.set()

    def take(self, held_s: float = 0.0) -> Logs:
        """Remove and return the new notes, and the log lines that have been buffered for `held_s`.

        Lines with earlier timestamps are returned too, so that the output stays in order.
        """
        due = self._connection.clock.now() - held_s
        last = max((line.at_wall for at, line in self._held if at <= due), default=float("-inf"))
        lines = [line for _, line in self._held if line.at_wall <= last]
        self._held = [(at, line) for at, line in self._held if line.at_wall > last]
        notes, self._notes = self._notes, {}
        silent = frozenset(self._query.servers).difference(self.latest)
        return Logs(sorted(lines, key=lambda line: line.at_wall), notes, silent)

    async def look_for_agents(self) -> set[str]:
        """Return the queried servers whose agent is running, and add a note for each other one."""
        keys = self._connection.keys
        sessions = await self._connection.store.list(keys.session(""))
        there = {keys.parse(item.key)[-1] for item in sessions.items} & set(self._query.servers)
        for server in self._there - there:
            self._notes[server] = "the server's agent is unreachable"
        self._there = there
        return there

    async def first(self) -> Logs:
        """Wait for a response from each server whose agent is running."""
        there = await self.look_for_agents()
        with suppress(TimeoutError):
            async with asyncio.timeout(REPLY_TIMEOUT_S):
                while there.difference(self.latest):
                    self._arrived.clear()
                    await self._arrived.wait()
        slow = (
            f"no answer within {REPLY_TIMEOUT_S:g} s; the server may be down, or its agent too old"
        )
        for server in set(self._query.servers).difference(self.latest):
            self._notes[server] = slow if server in there else "the server's agent is unreachable"
        return self.take()


class _Request:
    """Keeps a log request in the store, and forwards the responses."""

    def __init__(self, connection: Connection, query: LogQuery) -> None:
        self._connection, self._query = connection, query
        self._servers: dict[str, str] = {}  # by the key of their answer
        self.lease = 0

    async def post(self) -> None:
        store, keys = self._connection.store, self._connection.keys
        name = ulid(self._connection.clock.wall(), secrets.token_bytes(RANDOM_BYTES))
        self._servers = {keys.log_batch(server, name): server for server in self._query.servers}
        lease = (await store.grant(LEASE_S)).lease
        key, inquiry = keys.inquiry(name), Inquiry(nonce=name, logs=self._query, lease=lease)
        await store.commit(Transaction((), (Put(key, inquiry.to_bytes(), lease),)))
        self.lease = lease

    async def renew(self, answers: Answers) -> None:
        while True:
            await self._connection.clock.sleep(LEASE_S / 6)
            with suppress(StoreError):
                try:
                    await self._connection.store.keep_alive(self.lease)
                except LeaseLost:
                    await self.post()
                await answers.look_for_agents()

    async def receive(
        self, watch: AsyncIterator[WatchBatch], answers: Answers, on_silence: Callable[[str], None]
    ) -> None:
        async for batch in watch:
            if batch.stale_reason:
                on_silence(batch.stale_reason)
            for key, item in batch.changes:
                if item is not None and key in self._servers:
                    try:
                        answer = LogBatch.from_bytes(item.value)
                    except ValidationError:
                        answer = LogBatch(note="this version cannot read the server's response")
                    answers.add(self._servers[key], answer)


@asynccontextmanager
async def asking(
    connection: Connection,
    servers: Iterable[str],
    query: LogQuery,
    on_silence: Callable[[str], None] = tell_silence,
) -> AsyncIterator[Answers]:
    """Keep a log request open while the block runs, then remove it from the store."""
    query = query.model_copy(update={"servers": tuple(sorted(servers))})
    request, answers = _Request(connection, query), Answers(connection, query)
    watch, tasks = connection.store.watch(connection.keys.status), []
    try:
        await anext(watch)  # each batch replaces the one before, so listen before asking
        await request.post()
        tasks.append(asyncio.create_task(request.renew(answers)))
        tasks.append(asyncio.create_task(request.receive(watch, answers, on_silence)))
        yield answers
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await close(watch)
        if request.lease:
            with suppress(StoreError):
                await connection.store.revoke(request.lease)


async def fetch_logs(connection: Connection, servers: Iterable[str], query: LogQuery) -> Logs:
    """Fetch up to `query.lines` log lines from each server. Raises `StoreError`."""
    async with asking(connection, servers, query) as answers:
        return await answers.first()
