"""What the act loop sends to the store, and what it believes afterwards."""

import asyncio
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.decide.actions import Decision, Effect, PowerOn, ResetSelf, Write
from reconciler.decide.records import FenceOutcome, FenceRecord, Ownership, Phase
from reconciler.decide.snapshot import OwnSession, Snapshot
from reconciler.loops.act import CoordinationLoop, LocalLoop
from reconciler.ports.machine import ResetRefused
from reconciler.ports.store import CommitResult, Indeterminate, Transaction
from tests.support.decide.build import KEYS, Scene, boot
from tests.support.loops.act_setup import Machine, World
from tests.support.memory_store import MemoryStore


def snapshot(me: str) -> Snapshot:
    scene = Scene(me=me)
    scene.tables["sessions"].clear()
    scene.coordinator = None
    scene.own_session = OwnSession(me, 0, 0, scene.now + 9)
    return scene.snapshot()


async def test_what_another_coordinator_wrote_in_the_same_words_is_not_taken_for_ours() -> None:
    """Two coordinators both ask n2 to release group a, but only one of them grants group b.

    The other one must not believe that its own write succeeded.
    """
    world = World()
    old = Ownership(nonce="of-the-grant", group="a", epoch=1, owner="n2")
    revision = world.put(KEYS.group("a"), old.to_bytes())
    asked = old.model_copy(update={"releasing": True})
    ask = Write(KEYS.group("a"), asked, revision)
    mine = Ownership(group="b", epoch=1, owner="n1", boot_id=boot("n1"))
    n1, n3 = world.agent("n1"), world.agent("n3", seed=2)
    assert await CoordinationLoop(n3, lambda _: None)._write(snapshot("n3"), Decision((ask,)))
    both = Decision((ask, Write(KEYS.group("b"), mine, 0)))
    assert not await CoordinationLoop(n1, lambda _: None)._write(snapshot("n1"), both)
    assert world.memory.get(KEYS.group("b")) is None
    assert "b" not in n1.cache.maps["groups"]


class AnswersLost(MemoryStore):
    """Stores everything, but every answer is lost."""

    async def commit(self, transaction: Transaction, *, timeout_s: float) -> CommitResult:
        await super().commit(transaction, timeout_s=timeout_s)
        raise Indeterminate("the write may have happened")


async def test_what_belongs_to_a_write_is_done_even_if_its_answer_is_lost() -> None:
    """Otherwise, a fenced server stays off for ever.

    A write whose answer was lost had removed the order to switch it on from the record. Links that
    were cut one by one in the simulator showed this (seed 5).
    """
    world = World()
    off = FenceOutcome.CONFIRMED_OFF
    due = FenceRecord(server="n3", covers=(), outcome=off, executor="n1", power_on_due=True)
    revision = world.put(KEYS.fence("n3"), due.to_bytes())
    done = Write(KEYS.fence("n3"), due.model_copy(update={"power_on_due": False}), revision)
    n1, started = world.agent("n1"), list[Effect]()
    n1.store = AnswersLost(world.memory)
    loop = CoordinationLoop(n1, started.extend)
    decision = Decision(writes=(done,), after_commit=(PowerOn("n3"),))
    assert not await loop._write(snapshot("n1"), decision)
    assert started == [PowerOn("n3")]
    stored = world.memory.get(KEYS.fence("n3"))
    assert stored is not None
    assert not FenceRecord.from_bytes(stored.value).power_on_due


class Immovable(Machine):
    async def reset(self, reason: str) -> None:
        raise ResetRefused("the kernel refused the reset")


async def test_a_refused_reset_leaves_the_other_groups_their_loop(monkeypatch: Any) -> None:
    state = World().agent("n1")
    state.machine = Immovable("n1")
    scene = Scene().group("b").own("n1", releasing=True).own("n1", "b")
    scene.local("web", Phase.STOPPING, stuck="it does not go").local("b", Phase.ONLINE)
    monkeypatch.setattr(state, "snapshot", scene.snapshot)
    rounds: asyncio.Queue[object] = asyncio.Queue()
    task = asyncio.create_task(LocalLoop(state, rounds.put_nowait).run())
    async with asyncio.timeout(10):
        for _ in range(3):
            await rounds.get()
    assert not task.done()
    task.cancel()
    names = [name for name, _ in state.events.events]  # type: ignore[attr-defined]
    assert names == ["machine_reset", "machine_reset_refused"]


class Recording(Machine):
    def __init__(self, server: str) -> None:
        super().__init__(server)
        self.told: list[tuple[str, str]] = []

    async def reset(self, reason: str) -> None:
        self.told.append(("reset", reason))

    async def power_off(self, reason: str) -> None:
        self.told.append(("power-off", reason))


@pytest.mark.parametrize(
    ("action", "told", "event"),
    [
        ("reset-server", [("reset", "group b cannot be stopped: it hangs")], "machine_reset"),
        ("power-off-server", [], "machine_reset_cancelled"),
    ],
)
async def test_another_order_replaces_a_waiting_reset(action, told, event, monkeypatch) -> None:
    """Group web has stopped during the wait, but now the stop of b has failed."""
    state = World().agent("n1")
    state.machine = machine = Recording("n1")
    scene = Scene().group("b").own("n1", "b", releasing=True)
    scene.local("b", Phase.STOPPING, stuck="it hangs", stop_actions=(action,))
    monkeypatch.setattr(state, "snapshot", scene.snapshot)
    outdated = ResetSelf("group web cannot be stopped: it is busy", tell_first=True)
    await LocalLoop(state, lambda _: None)._reset(outdated)
    assert machine.told == told
    assert [name for name, _ in state.events.events] == ["machine_reset", event]


WAITING = ResetSelf("group b cannot be stopped: it hangs", tell_first=True)


@pytest.mark.parametrize(("refused_s_ago", "waits"), [(6.0, False), (600.0, True)])
async def test_the_retry_of_a_refused_reset_does_not_wait_again(refused_s_ago, waits) -> None:
    state = Mock(clock=Mock(now=lambda: 0.0, sleep=AsyncMock()), machine=Recording("n1"))
    state.snapshot.return_value = None
    loop = LocalLoop(state, lambda _: None)
    loop._refused_at = -refused_s_ago
    await loop._reset(WAITING)
    assert (state.clock.sleep.called, state.machine.told) == (waits, [("reset", WAITING.reason)])


async def test_the_retry_of_a_refused_power_off_waits_for_the_store() -> None:
    state = Mock(clock=Mock(now=lambda: 0.0, sleep=AsyncMock()), machine=Recording("n1"))
    state.snapshot.return_value = None
    loop = LocalLoop(state, lambda _: None)
    loop._refused_at = -6.0
    await loop._reset(ResetSelf(WAITING.reason, tell_first=True, power_off=True))
    assert state.clock.sleep.called
    assert state.machine.told == [("power-off", WAITING.reason)]


async def test_a_waiting_reset_goes_ahead_without_a_snapshot(monkeypatch) -> None:
    state = World().agent("n1")
    state.machine = machine = Recording("n1")
    monkeypatch.setattr(state, "snapshot", lambda: None)
    assert not await LocalLoop(state, lambda _: None)._reset(WAITING)
    assert machine.told == [("reset", WAITING.reason)]


@pytest.mark.parametrize("key", [KEYS.group("b"), KEYS.store_life], ids=["ownership", "store"])
async def test_an_unreadable_record_cancels_a_waiting_reset(key, monkeypatch) -> None:
    state = World().agent("n1")
    state.machine = machine = Recording("n1")
    scene = Scene().group("b").own("n1", "b", releasing=True)
    scene.local("b", Phase.STOPPING, stuck="it hangs")
    assert WAITING in scene.decide().effects
    scene.unreadable.add(key)
    monkeypatch.setattr(state, "snapshot", scene.snapshot)
    assert await LocalLoop(state, lambda _: None)._reset(WAITING)
    assert machine.told == []


async def test_a_cancelled_reset_discards_the_other_orders_of_its_decision(monkeypatch) -> None:
    state = World().agent("n1")
    state.machine = Recording("n1")
    scene = Scene().group("b").own("n1", releasing=True).own("n1", "b", releasing=True)
    for group in ("b", "web"):
        scene.local(group, Phase.STOPPING, stuck="it hangs")
    assert len([one for one in scene.decide().effects if isinstance(one, ResetSelf)]) == 2
    monkeypatch.setattr(state, "snapshot", scene.snapshot)

    def both_stop(order: ResetSelf) -> None:
        LocalLoop._announce(loop, order)
        scene.local("b", Phase.OFFLINE).local("web", Phase.OFFLINE)

    rounds: asyncio.Queue[object] = asyncio.Queue()
    loop = LocalLoop(state, rounds.put_nowait)
    monkeypatch.setattr(loop, "_announce", both_stop)
    task = asyncio.create_task(loop.run())
    async with asyncio.timeout(10):
        for _ in range(2):
            await rounds.get()
    task.cancel()
    assert [name for name, _ in state.events.events] == ["machine_reset", "machine_reset_cancelled"]
