"""Makes a member the etcd leader, for tests that need a known one."""

import asyncio
from contextlib import suppress

from reconciler.ports.store import Store, Unavailable

ATTEMPTS = 6
TIMEOUT_S = 5.0


async def make_leader(store: Store, server: str) -> None:
    """Make `server` the leader. etcd abandons a transfer after an election timeout, so retry."""
    for _ in range(ATTEMPTS - 1):
        with suppress(Unavailable):
            return await store.move_leader(server, timeout_s=TIMEOUT_S)
        await asyncio.sleep(1)  # an election may be in progress
    return await store.move_leader(server, timeout_s=TIMEOUT_S)
