"""Members that join a store with authentication, whoever leads it."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress

import pytest

from reconciler.adapters.etcd.admin import EtcdAdmin, EtcdMember, MemberAway, NotCaughtUp
from tests.support.lab.etcd_cluster import RELEASES, EtcdCluster
from tests.support.lab.etcd_leader import make_leader

pytestmark = pytest.mark.integration


@pytest.fixture(params=RELEASES, ids=str)
def cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[EtcdCluster]:
    request.param.require()
    cluster = EtcdCluster.start(tmp_path_factory.mktemp("etcd-join"), 2, release=request.param)
    yield cluster
    cluster.stop()


@pytest.fixture
async def admin(cluster: EtcdCluster) -> AsyncIterator[EtcdAdmin]:
    """Knows the first member only."""
    await cluster.ready()
    files = cluster.admin.read()
    made = EtcdAdmin(cluster.endpoints[:1], files.ca, files.cert, files.key)
    await made.set_role("root", ())
    await made.set_user("root", "root")
    await made.enable_auth()
    yield made
    await made.close()


async def add(admin: EtcdAdmin, peer_url: str) -> EtcdMember:
    """As soon as the members have known each other for long enough."""
    async with asyncio.timeout(30):
        while True:
            try:
                return await admin.add_learner(peer_url)
            except MemberAway:
                await asyncio.sleep(0.2)


async def test_a_learner_gets_its_vote_though_another_member_leads(
    cluster: EtcdCluster, admin: EtcdAdmin
) -> None:
    store = cluster.store()
    await make_leader(store, "m2")
    member, peer_url = cluster.prepare()
    learner = await add(admin, peer_url)
    member.start()
    async with asyncio.timeout(30):
        while any(member.learner for member in await admin.members()):
            with suppress(NotCaughtUp):
                await admin.promote(learner.member_id)
            await asyncio.sleep(0.1)
    await store.close()
