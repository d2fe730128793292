"""Early elections in real etcd, whose own time-out is too long to be mistaken for one."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from reconciler.adapters.etcd import EtcdStore
from reconciler.adapters.etcd.campaign import campaign
from reconciler.adapters.etcd.store import StoreTiming
from reconciler.adapters.etcd.watch import WatchTiming
from reconciler.adapters.etcd.wire import LeaseAnswer, MemberStatus, Wire
from reconciler.ports.store import Put, Transaction, Unavailable, Unchanged
from tests.integration import etcd_cluster
from tests.integration.etcd_cluster import RELEASES, EtcdCluster

pytestmark = [pytest.mark.integration, pytest.mark.long]
STEP_S = 1.0
WRITE = Transaction((Unchanged("/k", 0),), (Put("/k", b"v"),), guard="/k")
PATIENT = StoreTiming(hedge_s=60, attempt_s=60, watch=WatchTiming(60, 60))


@pytest.fixture(params=RELEASES, ids=str)
async def cluster(
    request: pytest.FixtureRequest,
    tmp_path_factory: pytest.TempPathFactory,
    monkeypatch: pytest.MonkeyPatch,
) -> AsyncIterator[EtcdCluster]:
    request.param.require()
    usual = etcd_cluster._arguments
    monkeypatch.setattr(
        etcd_cluster, "_arguments", lambda *a: [*usual(*a), "--election-timeout=8000"]
    )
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
    await store.move_leader("m3")
    await store.get("/k")
    yield store
    await store.close()


async def status(store: EtcdStore) -> MemberStatus:
    return await store._endpoints.configured()[0].wire().status(STEP_S)


async def test_a_lost_leader_is_replaced_and_the_write_that_went_to_it_is_stored(
    cluster: EtcdCluster, store: EtcdStore
) -> None:
    assert not await store.failover.is_lost_leader("m3", STEP_S)
    before = await status(store)
    cluster.members[2].freeze()
    write = asyncio.create_task(store.commit(WRITE, timeout_s=7))
    assert not await store.failover.is_lost_leader("m2", STEP_S)
    assert await store.failover.is_lost_leader("m3", STEP_S)
    assert await store.failover.replace_leader("m3", STEP_S, lambda: False) is None
    assert await store.failover.replace_leader("m3", STEP_S, lambda: True) in ("m1", "m2")
    assert (await write).succeeded

    # Neither a second caller nor a message that comes late starts another election.
    cluster.members[2].thaw()
    await store.move_leader("m2")
    term = (await status(store)).term
    assert await store.failover.replace_leader("m3", STEP_S, lambda: True) is None
    await campaign(cluster.peers["m1"], before, cluster.admin, STEP_S)
    await store.get("/k")
    assert (await status(store)).term == term


async def test_nobody_stands_without_a_majority_or_in_an_unknown_store(
    cluster: EtcdCluster, store: EtcdStore
) -> None:
    before = await status(store)
    foreign = replace(before, header=replace(before.header, cluster_id=1))
    for wrong, why in (
        (replace(before, version="4.0.0"), "not tested"),
        (foreign, "refused"),
        (replace(before, applied=0), "not applied"),
    ):
        with pytest.raises(Unavailable, match=why):
            await campaign(cluster.peers["m1"], wrong, cluster.admin, STEP_S)
    cluster.members[1].kill()
    cluster.members[2].kill()
    assert await store.failover.replace_leader("m3", STEP_S, lambda: True) is None
    assert (await status(store)).term == before.term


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
