"""While the pulse asks, the agent reads from the store which groups are still here.

It writes nothing.
"""

import asyncio
from typing import Any

from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.hearing import PeersView
from reconciler.decide.records import Ownership
from reconciler.loops.confirming import ConfirmLoop
from reconciler.ports.store import Put, Transaction
from tests.support.decide.build import KEYS, Scene
from tests.support.memory_store import MemoryState, MemoryStore


class Peers:
    def __init__(self) -> None:
        self.asks = True
        self.told: asyncio.Queue[tuple[tuple[str, ...], float]] = asyncio.Queue()

    def view(self) -> PeersView:
        return PeersView(taken_at=0.0, asks=self.asks)

    def confirm(self, groups: tuple[str, ...], sent_at: float) -> None:
        self.told.put_nowait((groups, sent_at))


class Agent:
    """The agent of n1, which owns group web.

    Its cache of the store is `scene`, which is right at first.
    """

    def __init__(self) -> None:
        self.clock, self.peers, self.keys = MonotonicClock(), Peers(), KEYS
        self.store = MemoryStore(MemoryState(self.clock))
        self.scene = Scene().own("n1", epoch=7)
        self.cache = self
        self.seen: dict[str, Any] = {}

    async def fill(self) -> None:
        """Write the session and the ownership to the store as the cache has them."""
        for key in (KEYS.session("n1"), KEYS.group("web")):
            stored = self.scene.stored(key)
            assert stored is not None
            put = Put(key, stored.record.to_bytes())
            revision = (await self.store.commit(Transaction((), (put,)))).revision
            table = self.scene.tables["sessions" if "sessions" in key else "ownerships"]
            name = KEYS.parse(key)[2]
            table[name] = type(stored)(stored.record, revision, stored.seen_at)

    def next_look(self, period_s: float) -> float:
        return period_s

    def new_wake(self) -> asyncio.Event:
        return asyncio.Event()

    def wake(self) -> None: ...

    def snapshot(self) -> Any:
        return self.scene.snapshot()

    def put(self, key: str, item: Any, revision: int) -> None:
        del revision
        self.seen[key] = item


async def test_what_is_still_ours_is_confirmed_from_the_sending_of_the_question() -> None:
    agent = Agent()
    await agent.fill()
    began = agent.clock.now()
    loop = asyncio.create_task(ConfirmLoop(agent).run())  # type: ignore[arg-type]
    async with asyncio.timeout(10):
        groups, sent_at = await agent.peers.told.get()
        later = (await agent.peers.told.get())[1]
    loop.cancel()
    assert groups == ("web",)
    assert began <= sent_at < later <= agent.clock.now()


async def test_what_went_elsewhere_is_not_confirmed_and_is_known_by_then() -> None:
    agent = Agent()
    await agent.fill()
    record = Ownership(group="web", epoch=8, owner="n2")
    await agent.store.commit(Transaction((), (Put(KEYS.group("web"), record.to_bytes()),)))
    loop = asyncio.create_task(ConfirmLoop(agent).run())  # type: ignore[arg-type]
    async with asyncio.timeout(10):
        while KEYS.group("web") not in agent.seen:  # noqa: ASYNC110 - the loop's own doing
            await asyncio.sleep(0.001)
    loop.cancel()
    assert agent.peers.told.empty()
    assert Ownership.from_bytes(agent.seen[KEYS.group("web")].value).owner == "n2"
