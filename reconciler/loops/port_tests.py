"""Tests ports of other servers at the request of `clusterctl doctor`.

Each answer is deleted when the request's lease expires.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from reconciler.decide.ownership.preparation import open_moves
from reconciler.decide.records.port_tests import PortAnswer, PortState, PortTest
from reconciler.decide.records.readiness import Inquiry
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.state import AgentState
from reconciler.ports.store import Put, StoreError, Transaction

AT_ONCE = 64

Connect = Callable[[str, int], Awaitable[PortState]]


def address_to_test(snapshot: Snapshot, test: PortTest) -> str | None:
    """Return the address to connect to, or None if the test must not be made now."""
    owned = snapshot.ownerships.get(test.unless_moving)
    if test.unless_moving in open_moves(snapshot) or (owned and owned.record.releasing):
        return None
    server = snapshot.specs.servers.get(test.server)
    return server.spec.addresses.get(test.network) if server else None


class PortTestLoop:
    """Answers each request from `clusterctl doctor` to test other servers' ports, once."""

    def __init__(self, state: AgentState, connect: Connect) -> None:
        self._state, self._connect = state, connect
        self._wake = state.new_wake()
        self._free = asyncio.Semaphore(AT_ONCE)

    async def run(self) -> None:
        answered: set[str] = set()
        while True:
            self._wake.clear()
            asked = dict(self._state.cache.maps["inquiries"])
            answered &= set(asked)
            for name in sorted(set(asked) - answered):
                answered.add(name)
                if asked[name].record.ports:
                    await self._answer(name, asked[name].record)
            await self._wake.wait()

    async def _answer(self, name: str, inquiry: Inquiry) -> None:
        state = self._state
        mine = {n: test for n, test in enumerate(inquiry.ports) if state.me in test.sources}
        found = await asyncio.gather(*map(self._test, mine.values()))
        states = {n: str(one) for n, one in zip(mine, found, strict=True) if one is not None}
        answer = PortAnswer(nonce=state.nonce(), states=states)
        put = Put(state.keys.agent_answer(state.me, name), answer.to_bytes(), inquiry.lease)
        with suppress(StoreError):  # `doctor` says who did not answer
            await state.store.commit(Transaction((), (put,)))

    async def _test(self, test: PortTest) -> PortState | None:
        async with self._free:
            snapshot = self._state.snapshot()
            if snapshot is not None and (address := address_to_test(snapshot, test)):
                with suppress(OSError):
                    return await self._connect(address, test.port)
            return None
