"""A client of real etcd when a member is gone, or the leader changes."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from reconciler.adapters.etcd import EtcdStore
from reconciler.adapters.etcd.store import StoreTiming
from reconciler.adapters.etcd.watch import WatchTiming
from reconciler.adapters.etcd.wire import LeaseAnswer, Wire
from reconciler.ports.store import Put, Transaction, Unchanged
from tests.support.lab.etcd_cluster import RELEASES, EtcdCluster
from tests.support.lab.etcd_leader import make_leader

pytestmark = [pytest.mark.integration, pytest.mark.long]
WRITE = Transaction((Unchanged("/k", 0),), (Put("/k", b"v"),), guard="/k")
PATIENT = StoreTiming(hedge_s=60, attempt_s=60, watch=WatchTiming(60, 60))


@pytest.fixture(params=RELEASES, ids=str)
async def cluster(
    request: pytest.FixtureRequest,
    tmp_path_factory: pytest.TempPathFactory,
) -> AsyncIterator[EtcdCluster]:
    request.param.require()
    cluster = EtcdCluster.start(tmp_path_factory.mktemp("etcd"), 3, release=request.param)
    try:
        await cluster.ready()
        yield cluster
    finally:
        cluster.stop()


@pytest.fixture
async def store(cluster: EtcdCluster) -> AsyncIterator[EtcdStore]:
    """A client at m1 that tries nothing again by itself. The leader is m3."""
    store = cluster.store(timing=PATIENT)
    await make_leader(store, "m3")
    await store.get("/k")
    yield store
    await store.close()


async def test_calls_and_watches_leave_a_member_that_is_gone(cluster: EtcdCluster) -> None:
    gone = (await cluster.leader() + 1) % 3
    store = cluster.store(endpoints=cluster.endpoints_from(gone), timing=PATIENT)
    # All members have one address here. The channel keeps the real one.
    store._endpoints.configured()[0].url = "https://localhost:1"
    batches = store.watch("/k")
    try:
        await anext(batches), await anext(batches)  # listed, and the stream is open
        assert store._endpoints.configured()[0].watches
        cluster.members[gone].freeze()
        store.failover.leave(["localhost"])
        async with asyncio.timeout(5):
            assert (await store.commit(WRITE)).succeeded
            while not (await anext(batches)).changes:
                pass
    finally:
        await batches.aclose()
        await store.close()


async def test_a_renewal_from_before_a_change_of_the_leader_is_made_again(
    store: EtcdStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    lease = (await store.grant(60)).lease
    await store.commit(Transaction((), (Put("/k", b"v", lease),)))
    renew, terms = Wire.keep_alive, []

    async def overtaken(wire: Wire, lease: int, timeout_s: float) -> LeaseAnswer:
        answer = await renew(wire, lease, timeout_s)
        terms.append(answer.header.term)
        await store.move_leader("m2")
        return answer

    monkeypatch.setattr(Wire, "keep_alive", overtaken)
    await store.keep_alive(lease, key="/k", timeout_s=10)
    assert terms == [terms[0], terms[0] + 1]
