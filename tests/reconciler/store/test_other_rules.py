"""Rules of etcd releases that no package has here, played before a real member."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AsyncExitStack

import grpc
import pytest

from reconciler.adapters.etcd import EtcdStore, StoreTiming, WatchTiming
from reconciler.ports.store import LeaseLost, Put, Store, Transaction, Unavailable
from tests.reconciler.store.other_rules import (
    OtherRules,
    Rule,
    hang,
    no_progress_before_the_start,
    refuse,
    renew_anything,
)
from tests.support.lab.etcd_cluster import OWN_RELEASE, EtcdCluster, LoopClock, Release
from tests.support.store.watching import Watched

pytestmark = pytest.mark.integration
QUICK = StoreTiming(watch=WatchTiming(progress_s=0.05, stale_after_s=0.5))
ROOT_ONLY = refuse(grpc.StatusCode.PERMISSION_DENIED, "etcdserver: permission denied")
LEARNER = refuse(grpc.StatusCode.FAILED_PRECONDITION, "etcdserver: rpc not supported for learner")
Open = Callable[..., Store]


@pytest.fixture
async def cluster(etcd_clusters: Callable[[Release], EtcdCluster]) -> EtcdCluster:
    found = etcd_clusters(OWN_RELEASE)
    await found.ready()
    return found


@pytest.fixture
async def behind(cluster: EtcdCluster) -> AsyncIterator[Callable[..., object]]:
    """Opens a store on a member with these rules; `beside`: and on the member as it is."""
    async with AsyncExitStack() as stack:

        async def open_store(rules: Mapping[str, Rule], *, beside: bool = False) -> EtcdStore:
            before = OtherRules(cluster.endpoints[0], cluster.admin, rules)
            await stack.enter_async_context(before)
            urls = [before.url, *(cluster.endpoints if beside else ())]
            store = EtcdStore.connect(urls, cluster.admin, LoopClock(), QUICK)
            stack.push_async_callback(store.close)
            return store

        yield open_store


async def session(store: Store, key: str) -> int:
    lease = (await store.grant(10)).lease
    await store.commit(Transaction((), (Put(key, b"n1", lease),)))
    return lease


async def test_a_member_lives_although_its_status_is_for_root_only(behind: Open) -> None:
    """3.4.42 and newer, 3.5.28 to 3.5.31, 3.6.0 to 3.6.11; the first of them hide the members
    too."""
    for hidden in ({}, {"Cluster/MemberList": ROOT_ONLY}):
        store = await behind({"Maintenance/Status": ROOT_ONLY, **hidden})
        (member,) = await store.members()
        assert (member.reachable, member.is_leader) == (True, False)


async def test_a_member_that_does_not_answer_reads_does_not_live(behind: Open) -> None:
    store = await behind({"KV/Range": hang})
    assert [member.reachable for member in await store.members(timeout_s=0.2)] == [False]


async def test_a_member_that_failed_is_first_again_without_its_status(behind: Open) -> None:
    store = await behind({"Maintenance/Status": ROOT_ONLY}, beside=True)
    first = store._endpoints.in_order()[0]
    store._endpoints.put_last(first)
    assert store._endpoints.in_order()[0] is not first
    async with asyncio.timeout(10):
        while store._endpoints.in_order()[0] is not first:  # noqa: ASYNC110
            await asyncio.sleep(0.02)


async def test_a_member_without_a_vote_is_no_last_word(behind: Open) -> None:
    """3.6 and newer call it a failed precondition."""
    rules = dict.fromkeys(("KV/Range", "KV/Txn", "Lease/LeaseGrant"), LEARNER)
    store = await behind(rules, beside=True)
    lease = await session(store, "/learner/session")
    assert (await store.get("/learner/session")) is not None
    await store.keep_alive(lease, key="/learner/session")
    with pytest.raises(Unavailable):
        await (await behind(rules)).get("/learner/session", timeout_s=0.2)


async def test_a_quiet_watch_gives_signs_of_life(behind: Open) -> None:
    store = await behind({"Watch/Watch": no_progress_before_the_start})
    watched = Watched(store, "/quiet/")
    await watched.until(lambda w: len(w.batches) >= 8)
    assert [batch.stale_reason for batch in watched.batches if batch.stale_reason] == []
    await store.commit(Transaction((), (Put("/quiet/a", b"1"),)))
    await watched.until(lambda w: bool(w.keys))
    assert len(watched.changes) == 1
    await watched.close()


async def test_a_renewal_counts_only_while_the_cluster_knows_the_session(
    cluster: EtcdCluster, behind: Open
) -> None:
    """The first member goes on renewing what the others have ended, and calls itself the leader."""
    rules = {"Lease/LeaseKeepAlive": renew_anything, "KV/Range": hang}
    store, key = await behind(rules, beside=True), "/stale/session"
    others = cluster.store()
    lease = await session(others, key)
    assert (await store.keep_alive(lease, key=key, timeout_s=3.0)).lease == lease
    await others.revoke(lease)
    with pytest.raises(LeaseLost):
        await store.keep_alive(lease, key=key, timeout_s=3.0)
    stuck = await behind(rules)
    assert (await stuck.keep_alive(lease)).lease == lease
    with pytest.raises(Unavailable):
        await stuck.keep_alive(lease, key=key, timeout_s=0.3)
    await others.close()
