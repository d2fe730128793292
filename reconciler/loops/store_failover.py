"""Tells the store's client of servers that fall silent, and has a lost leader replaced.

It is a loop of its own, because the one that decides is waiting for the store just then.
"""

import asyncio
from functools import partial

from reconciler.decide.fencing.store_failover import is_gone, may_call_election, suspected
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.act import wait_for
from reconciler.loops.state import AgentState
from reconciler.ports.store import StoreError
from reconciler.ports.store_failover import StoreFailover

SHORTEST_WAIT_S = 0.001


class StoreFailoverLoop:
    """Acts once for each suspicion."""

    def __init__(self, state: AgentState, store: StoreFailover) -> None:
        self._state, self._store = state, store
        self._gone: dict[str, bool] = {}  # by suspected server
        self._checks: dict[str, asyncio.Task[None]] = {}
        self._news = asyncio.Event()

    def notice(self) -> None:
        """Follow the pulse's view. Call this before the loops that write learn of its change."""
        snapshot = self._state.snapshot()
        if snapshot is None:
            return
        before, self._gone = self._gone, {s: is_gone(snapshot, s) for s in suspected(snapshot)}
        for server in sorted(self._checks.keys() - self._gone.keys()):
            self._checks.pop(server).cancel()
        for server, gone in self._gone.items():
            if gone != before.get(server):
                addresses = tuple(snapshot.specs.servers[server].spec.addresses.values())
                (self._store.leave if gone else self._store.avoid)(addresses)
            if server not in self._checks and may_call_election(snapshot):
                self._checks[server] = asyncio.create_task(self._check_leader(snapshot, server))
        self._news.set()

    def close(self) -> None:
        for check in self._checks.values():
            check.cancel()

    async def _check_leader(self, snapshot: Snapshot, server: str) -> None:
        """Ask the member while the remaining heartbeats are missed, so that it costs no time."""
        state, timing = self._state, snapshot.specs.timing
        try:
            if not await self._store.is_lost_leader(server, 2 * timing.heartbeat_interval):
                return
            if not await self._is_gone(server, timing.heartbeat_misses * timing.heartbeat_interval):
                return
            wanted = partial(self._may_replace, server)
            if leader := await self._store.replace_leader(server, timing.challenge_timeout, wanted):
                state.events.emit("store_leader_replaced", server=server, to=leader)
        except StoreError as error:
            state.events.emit("store_election_not_early", server=server, error=str(error))

    def _may_replace(self, server: str) -> bool:
        snapshot = self._state.snapshot()
        return snapshot is not None and is_gone(snapshot, server) and may_call_election(snapshot)

    async def _is_gone(self, server: str, within_s: float) -> bool:
        """Wait for all to agree. After this time, what was seen of the member is too old."""
        state = self._state
        end = state.clock.now() + within_s
        while (snapshot := state.snapshot()) is not None and snapshot.now < end:
            if is_gone(snapshot, server):
                return may_call_election(snapshot)
            self._news.clear()
            await wait_for(state, self._news, max(end - snapshot.now, SHORTEST_WAIT_S))
        return False
