"""An agent's request must not land in a store that has replaced its own at the same address."""

from random import Random
from unittest.mock import Mock

import pytest

from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.keys import Keys
from reconciler.decide.records import OperationKind, Requester
from reconciler.loops.asking import ask
from reconciler.ports.store import Put, Transaction
from tests.support.memory_store import MemoryState, MemoryStore

KEYS = Keys("demo")


@pytest.mark.parametrize("is_own", [True, False])
async def test_only_the_known_store_takes_a_request(is_own: bool) -> None:
    clock = MonotonicClock()
    store = MemoryStore(MemoryState(clock))
    life = await store.commit(Transaction((), (Put(KEYS.store_life, b"{}"),)))
    state = Mock(store=store, keys=KEYS, clock=clock, rng=Random(1), nonce=lambda: "nonce")
    state.cache.singles = {"store": Mock(mod_revision=life.revision + (not is_own))}
    await ask(state, OperationKind.STOP, "group/db", (Requester.MONITOR, "check on n2"), "failed")
    assert bool((await store.list(KEYS.operation(""))).items) == is_own
    assert state.events.emit.called != is_own
