"""A call that is abandoned or refused keeps no memory, unless it has to be cancelled."""

import asyncio
import ctypes
import gc
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from typing import Any
from unittest.mock import Mock
from urllib.parse import urlsplit

import pytest

from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.etcd.failure import AttemptFailed, Kind
from reconciler.adapters.etcd.store import EtcdStore, StoreTiming
from reconciler.adapters.etcd.wire import Wire
from reconciler.ports.store import Put, Transaction, Unchanged
from tests.reconciler.store.other_rules import Call, OtherRules, Stream
from tests.support.lab.etcd_cluster import OWN_RELEASE, EtcdCluster, Release

DEADLINE_S = 60.0
REQUESTS = 300
NOISE_BYTES = 100
"""For each request. The smallest leak was twice as much."""


class Heap(ctypes.Structure):
    """glibc's `struct mallinfo2`. The leak is in C, where `tracemalloc` does not see it."""

    _fields_ = (
        ("before", ctypes.c_size_t * 4),
        ("mapped", ctypes.c_size_t),
        ("between", ctypes.c_size_t * 2),
        ("used", ctypes.c_size_t),
        ("after", ctypes.c_size_t * 2),
    )


def allocated() -> int:
    mallinfo = ctypes.CDLL(None).mallinfo2
    mallinfo.restype = Heap
    gc.collect()
    heap = mallinfo()
    return int(heap.used + heap.mapped)


async def kept_by_each(request: Callable[[], Awaitable[None]]) -> float:
    """The least growth of several rounds: caches fill once, whereas a leak shows in each."""
    others, sizes = asyncio.all_tasks(), []
    for _ in range(5):
        for _ in range(REQUESTS):
            await request()
        if left := asyncio.all_tasks() - others:
            _, stuck = await asyncio.wait(left, timeout=DEADLINE_S)
            assert not stuck
        sizes.append(allocated())
    return min(sizes[n + 1] - sizes[n] for n in range(4)) / REQUESTS


async def abandon(request: Coroutine[Any, Any, object]) -> None:
    """Cancel a request once gRPC has it, which takes turns of the loop and not time."""
    task = asyncio.create_task(request)
    for _ in range(4):
        await asyncio.sleep(0)
    task.cancel()
    with suppress(asyncio.CancelledError, AttemptFailed):
        await task


@asynccontextmanager
async def absent_member(*, refuses: bool) -> AsyncIterator[Wire]:
    """A port that refuses connections, or takes them and says nothing."""
    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        if not refuses:
            port.listen()
        wire = Wire(f"127.0.0.1:{port.getsockname()[1]}", None)
        try:
            yield wire
        finally:
            await wire.close(0)


@pytest.fixture
async def cluster(etcd_clusters: Callable[[Release], EtcdCluster]) -> EtcdCluster:
    found = etcd_clusters(OWN_RELEASE)
    await found.ready()
    return found


HARMLESS = {
    "renewal": lambda wire: wire.keep_alive(1, 0.2),
    "read": lambda wire: wire.page(b"/a", None, 0.2),
    "probe": lambda wire: wire.answers(b"/a", 0.2),
    "write": lambda wire: wire.transact(Transaction((), (Put("/a", b""),)), 0.2, lambda: True),
}


@pytest.mark.parametrize("call", HARMLESS)
async def test_an_abandoned_call_keeps_no_memory(call: str) -> None:
    async with absent_member(refuses=False) as wire:
        assert await kept_by_each(lambda: abandon(HARMLESS[call](wire))) < NOISE_BYTES


@pytest.mark.parametrize("turns", [1, 2, 3])
async def test_a_renewal_whose_channel_is_closed_fails_like_any_other(turns: int) -> None:
    async with absent_member(refuses=False) as wire:
        renewal = asyncio.create_task(wire.keep_alive(1, DEADLINE_S))
        closing = asyncio.create_task(close_after(wire, turns - 1))
        with pytest.raises(AttemptFailed):
            await renewal
        await closing


async def close_after(wire: Wire, turns: int) -> None:
    for _ in range(turns):
        await asyncio.sleep(0)
    await wire.close(0)


async def test_a_refused_renewal_keeps_no_memory() -> None:
    async with absent_member(refuses=True) as wire:

        async def renew() -> None:
            with pytest.raises(AttemptFailed):
                await wire.keep_alive(1, DEADLINE_S)

        assert await kept_by_each(renew) < NOISE_BYTES


@pytest.mark.integration
async def test_a_renewal_that_ends_without_an_answer_proves_nothing(cluster: EtcdCluster) -> None:
    async def say_nothing(_call: Call, requests: Stream, _context: Any) -> Stream:
        async for request in requests:
            if not request:
                yield b""

    rules = {"Lease/LeaseKeepAlive": say_nothing}
    async with OtherRules(cluster.endpoints[0], cluster.admin, rules) as member:
        wire = Wire(urlsplit(member.url).netloc, None)
        with pytest.raises(AttemptFailed) as raised:
            await wire.keep_alive(1, DEADLINE_S)
        await wire.close(0)
    assert raised.value.kind is Kind.UNKNOWN


@pytest.mark.integration
@pytest.mark.parametrize("write", ["update", "stale update", "creation"])
async def test_an_overtaken_write_is_cancelled_only_if_it_could_still_apply(
    cluster: EtcdCluster, write: str
) -> None:
    key, gate, fates = f"/overtaken/{write}", asyncio.Event(), asyncio.Queue()
    holds_next = False

    async def hold(call: Call, requests: Stream, _context: Any) -> Stream:
        nonlocal holds_next
        if holds_next:
            holds_next = False
            try:
                await gate.wait()
            finally:
                fates.put_nowait("ran on" if gate.is_set() else "cancelled")
        async for answer in call(requests):
            yield answer

    timing = StoreTiming(attempt_s=600.0, patience_s=600.0)
    async with OtherRules(cluster.endpoints[0], cluster.admin, {"KV/Txn": hold}) as member:
        store, revision = EtcdStore.connect([member.url], None, MonotonicClock(), timing), 0
        if write != "creation":
            revision = (await store.commit(Transaction((), (Put(key, b"old"),)))).revision
        holds_next = True
        expected = revision - (write == "stale update")
        change = Transaction((Unchanged(key, expected),), (Put(key, b"new"),), key)
        assert (await store.commit(change)).succeeded == (write != "stale update")
        await store.get(key)  # a cancellation would have arrived before this
        if write != "creation":
            gate.set()
        fate = await asyncio.wait_for(fates.get(), DEADLINE_S)
        await store.close()
    assert fate == ("cancelled" if write == "creation" else "ran on")


async def test_a_write_is_cancelled_in_the_same_turn_as_its_caller() -> None:
    async with absent_member(refuses=False) as wire:
        call = asyncio.Future()
        wire._kv = Mock(Txn=Mock(return_value=call))
        write = asyncio.create_task(wire.transact(Transaction((), (Put("/a", b""),)), DEADLINE_S))
        await asyncio.sleep(0)
        write.cancel()
        assert call.cancelled()
        await asyncio.wait({write})
