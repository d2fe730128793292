"""Sends a request through the store, and polls for the replies.

A request has a lease, so it disappears even if its sender is killed.
"""

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from typing import TypeVar

from clusterctl.client.connection import Connection
from reconciler.decide.records import Record
from reconciler.decide.records.readiness import Inquiry
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.ports.store import Put, StoreError, Transaction

T = TypeVar("T")
R = TypeVar("R", bound=Record)

POLL_S = 0.05
LEASE_S = 30.0


@asynccontextmanager
async def posted(
    connection: Connection, key: str, request: Callable[[int], Record], lease_s: float = LEASE_S
) -> AsyncIterator[None]:
    """Store a leased request under the key during the `with` block. Raises `StoreError`."""
    store = connection.store
    lease = (await store.grant(lease_s)).lease
    try:
        await store.commit(Transaction((), (Put(key, request(lease).to_bytes(), lease),)))
        yield
    finally:
        with suppress(StoreError):
            await store.revoke(lease)


async def inquire(
    connection: Connection,
    inquiry: Callable[[int], Inquiry],
    servers: Iterable[str],
    read_reply: Callable[[str, str], Awaitable[T | None]],
    timeout_s: float,
) -> dict[str, T]:
    """Ask the agents, and return their replies by server.

    `read_reply` is called with a server and the inquiry's name, and returns None until there is a
    reply. After a timeout, a store error or an unreadable reply, the replies so far are returned.
    The caller must report the missing servers.
    """
    name = ulid(connection.clock.wall(), secrets.token_bytes(RANDOM_BYTES))
    asked, replies = set(servers), dict[str, T]()
    with suppress(StoreError, TimeoutError, ValueError):
        async with (
            posted(connection, connection.keys.inquiry(name), inquiry),
            asyncio.timeout(timeout_s),
        ):
            while waiting := sorted(asked - replies.keys()):
                await connection.clock.sleep(POLL_S)
                for server in waiting:
                    if (reply := await read_reply(server, name)) is not None:
                        replies[server] = reply
    return replies


def agent_answer(
    connection: Connection, model: type[R]
) -> Callable[[str, str], Awaitable[R | None]]:
    """Return a `read_reply` function for `inquire` that reads each reply from its own store key."""

    async def read(server: str, name: str) -> R | None:
        found = await connection.store.get(connection.keys.agent_answer(server, name))
        return model.from_bytes(found.value) if found else None

    return read
