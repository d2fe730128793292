"""What the cache of the store holds of records that it cannot read."""

import asyncio
import json

from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.records import SCHEMA, Ownership
from reconciler.loops.store_cache import StoreCache
from reconciler.ports.store import Delete, KeyValue, Put, Transaction, WatchBatch
from tests.support.decide.build import KEYS
from tests.support.memory_store import MemoryState, MemoryStore
from tests.support.resources.places import Recorder

KEY = KEYS.group("web")


def mirror() -> StoreCache:
    clock = MonotonicClock()
    store = MemoryStore(MemoryState(clock))
    return StoreCache(KEYS, store, clock, Recorder(), lambda: None, lambda *_: None)


def item(value: bytes, revision: int) -> KeyValue:
    return KeyValue(KEY, value, 1, revision)


def newer(record: Ownership) -> bytes:
    return json.dumps(json.loads(record.to_bytes()) | {"schema": SCHEMA + 1}).encode()


MINE = Ownership(group="web", epoch=1, owner="n1")


def test_a_record_of_a_newer_schema_is_unknown_not_what_it_was() -> None:
    held = mirror()
    held.put(KEY, item(MINE.to_bytes(), 5), 5)
    held.put(KEY, item(newer(MINE), 6), 6)
    assert "web" not in held.maps["groups"]
    assert held.unreadable == {KEY: 6}
    held.put(KEY, item(MINE.to_bytes(), 5), 7)  # arrives late: it is older
    assert "web" not in held.maps["groups"]
    held.put(KEY, item(MINE.to_bytes(), 8), 8)
    assert held.maps["groups"]["web"].mod_revision == 8
    assert not held.unreadable


def test_an_unreadable_record_that_is_deleted_is_absent() -> None:
    held = mirror()
    held.put(KEY, item(b"\xff", 5), 5)
    assert held.unreadable == {KEY: 5}
    held.put(KEY, None, 4)
    assert held.unreadable == {KEY: 5}
    held.put(KEY, None, 6)
    assert not held.unreadable


async def test_what_was_read_anew_is_not_undone_by_a_watch_that_is_behind() -> None:
    held = mirror()
    store = held._store
    first = await store.commit(Transaction((), (Put(KEY, MINE.to_bytes()),)))
    again = MINE.model_copy(update={"epoch": 2})
    held.put(KEY, item(MINE.to_bytes(), first.revision), first.revision)
    gone = await store.commit(Transaction((), (Delete(KEY),)))
    back = await store.commit(Transaction((), (Put(KEY, again.to_bytes()),)))
    await store.commit(Transaction((), (Delete(KEY),)))
    await held.reread()
    assert "web" not in held.maps["groups"], "deleted, though the watch has not said so"
    held._take(WatchBatch(gone.revision, ((KEY, None),)))
    held._take(WatchBatch(back.revision, ((KEY, item(again.to_bytes(), back.revision)),)))
    assert "web" not in held.maps["groups"], "the watch tells what was before"
    last = await store.commit(Transaction((), (Put(KEY, again.to_bytes()),)))
    held._take(WatchBatch(last.revision, ((KEY, item(again.to_bytes(), last.revision)),)))
    assert held.maps["groups"]["web"].record.epoch == 2


def test_keys_of_a_wrong_shape_are_no_records() -> None:
    held = mirror()
    for key in (f"{KEYS.run}groups", f"{KEYS.run}groups/a/b", f"{KEYS.run}coordinator/x"):
        held.put(key, KeyValue(key, MINE.to_bytes(), 1, 5), 5)
        held.put(key, None, 6)
    assert not any(held.maps.values())


async def test_a_late_answer_does_not_bring_back_what_the_watch_saw_deleted() -> None:
    held = mirror()
    store = held._store
    following = asyncio.create_task(held.follow_run())
    await held.synced.wait()
    own = await store.commit(Transaction((), (Put(KEY, MINE.to_bytes()),)))
    gone = await store.commit(Transaction((), (Delete(KEY),)))
    while held.revision < gone.revision:  # noqa: ASYNC110
        await asyncio.sleep(0)
    following.cancel()
    held.apply_own(KEY, MINE.to_bytes(), own.revision)
    assert "web" not in held.maps["groups"]
    held.apply_own(KEY, MINE.to_bytes(), gone.revision + 1)
    assert "web" in held.maps["groups"], "a write that the watch has not reached yet"


async def test_an_empty_first_listing_of_status_wakes_the_agent() -> None:
    clock, woken = MonotonicClock(), []
    store = MemoryStore(MemoryState(clock))
    held = StoreCache(KEYS, store, clock, Recorder(), lambda: woken.append(1), lambda *_: None)
    following = asyncio.create_task(held.follow_status())
    await held.status_synced.wait()
    following.cancel()
    assert woken == [1]


async def test_only_the_watch_of_run_raises_the_run_revision() -> None:
    held = mirror()
    first = await held._store.commit(Transaction((), (Put(KEY, MINE.to_bytes()),)))
    following = asyncio.create_task(held.follow_run())
    await held.synced.wait()
    following.cancel()
    held.put(KEY, item(MINE.to_bytes(), 50), 50)
    held._take(WatchBatch(60))  # as the watch of status/ does
    assert (held.run_revision, held.revision) == (first.revision, 60)
