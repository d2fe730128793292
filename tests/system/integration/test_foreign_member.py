"""A member's address is taken by another store, as after `store recover` on that server."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.adapters.etcd import EtcdStore
from reconciler.ports.store import StoreError
from tests.support.lab.certificates import Authority
from tests.support.lab.etcd_cluster import OWN_RELEASE, EtcdCluster, _arguments

pytestmark = [pytest.mark.integration, pytest.mark.long]


async def until_foreign(store: EtcdStore, wanted: list[str]) -> None:
    async with asyncio.timeout(60):
        while [m.server for m in await store.members() if m.is_foreign] != wanted:  # noqa: ASYNC110
            await asyncio.sleep(0.1)


@pytest.mark.parametrize("change", ["recovered", "user removed", "CA rotated"])
async def test_another_store_is_told_from_a_missing_member(tmp_path: Path, change: str) -> None:
    OWN_RELEASE.require()
    cluster = EtcdCluster.start(tmp_path / "old")
    store, member = cluster.store(cluster.authority.issue("n1")), cluster.members[2]
    try:
        await cluster.ready()
        await store.list("/a/")
        await store.members()
        member.kill()
        assert not any(m.is_foreign for m in await store.members())

        issuer = Authority.create(tmp_path / "pki") if change == "CA rotated" else cluster.authority
        peers, files = {"m3": cluster.peers["m3"]}, issuer.issue("", "server")
        arguments = _arguments("m3", tmp_path / "new" / "m3", peers, member.endpoint, files)
        other = replace(member, argv=[OWN_RELEASE.etcd, *arguments])
        cluster.members[2] = other
        other.start()
        if change == "user removed":
            await enable_users(cluster)
        await until_foreign(store, ["m3"])
        other.kill()
        assert [m.server for m in await store.members() if m.is_foreign] == ["m3"]

        cluster.members[2] = member
        member.start()
        await until_foreign(store, [])
    finally:
        await store.close()
        cluster.stop()


async def enable_users(cluster: EtcdCluster) -> None:
    """Let the third member know no user but root."""
    store = cluster.store(endpoints=cluster.endpoints[2:])
    async with asyncio.timeout(60):
        while True:
            try:
                await store.get("/ready")
                break
            except StoreError:
                await asyncio.sleep(0.1)
    await store.close()
    for words in ("user add root --no-password", "user grant-role root root", "auth enable"):
        await asyncio.to_thread(cluster.etcdctl, *words.split(), endpoint=2)
