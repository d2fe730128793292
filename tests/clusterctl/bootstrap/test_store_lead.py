"""The administrator's service moves the store's lead where agents may not."""

import pytest

from clusterctl.bootstrap.store_lead import StoreLead
from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.records import Ownership, Record, Session
from reconciler.ports.store import Put, Transaction
from tests.support.decide.build import KEYS, Scene
from tests.support.memory_store import MemoryState, MemoryStore

SERVERS = ("n1", "n2", "n3")


async def put(store: MemoryStore, key: str, record: Record) -> None:
    await store.commit(Transaction((), (Put(key, record.to_bytes()),)))


@pytest.fixture
async def store() -> MemoryStore:
    """n1 leads and owns web, n2 owns db."""
    made = MemoryStore(MemoryState(MonotonicClock(), leader="n1"), servers=SERVERS)
    for name in SERVERS:
        session = Session(server=name, boot_id=name, incarnation=name, lease=1)
        await put(made, KEYS.session(name), session)
    for group, owner in (("web", "n1"), ("db", "n2")):
        await put(made, KEYS.group(group), Ownership(group=group, epoch=1, owner=owner))
    return made


async def test_the_lead_goes_to_a_server_without_groups_once_all_is_steady(
    store: MemoryStore,
) -> None:
    lead = StoreLead(store, KEYS)
    assert await lead.look() is None, "ownership may have changed just now"
    assert await lead.look() == "n3"
    assert [m.server for m in await store.members() if m.is_leader] == ["n3"]
    assert await lead.look() is None


async def test_it_stays_while_a_fence_is_open_or_a_server_is_not_here(store: MemoryStore) -> None:
    lead = StoreLead(store, KEYS)
    await lead.look()
    slot = Scene().slot("n2").fence_slot
    assert slot is not None
    await put(store, KEYS.fence_slot, slot.record)
    assert await lead.look() is None
    store._state._data.pop(KEYS.fence_slot)
    session = store._state._data.pop(KEYS.session("n3"))
    assert await lead.look() is None
    store._state._data[KEYS.session("n3")] = session
    assert await lead.look() == "n3"


async def test_instances_neither_count_as_groups_nor_delay_it(store: MemoryStore) -> None:
    lead = StoreLead(store, KEYS)
    await lead.look()
    for server in SERVERS:
        name = f"db@{server}"
        await put(store, KEYS.group(name), Ownership(group=name, epoch=1, owner=server))
    assert await lead.look() == "n3"
