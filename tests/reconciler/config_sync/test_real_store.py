"""`config-sync` at its limits, in an etcd whose roles were made by version 0.1.0."""

import random
import shutil
from contextlib import AsyncExitStack, aclosing
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from clusterctl.bootstrap.backup import collect
from clusterctl.bootstrap.etcd_member import admit_agent, secure
from clusterctl.bootstrap.leaving import open_admin
from clusterctl.client.connection import Connection
from clusterctl.views.cluster_state import follow
from reconciler.config_sync.archive import ConfigArchive
from reconciler.config_sync.encryption import id_of, key_id_in
from reconciler.ports.store import Denied, Indeterminate, Put, Transaction
from tests.support.config_sync.servers import KEYS, Servers
from tests.support.lab.etcd_cluster import OWN_RELEASE, EtcdCluster
from tests.support.services.bed import lacks

pytestmark = [pytest.mark.integration, pytest.mark.long, pytest.mark.timeout(300)]


async def test_an_older_server_is_allowed_and_restores_the_largest_set(tmp_path: Path) -> None:
    OWN_RELEASE.require()
    async with AsyncExitStack() as stack:
        cluster = EtcdCluster.start(tmp_path, 1)
        stack.callback(cluster.stop)
        await cluster.ready()
        admin = open_admin(tuple(cluster.endpoints), cluster.admin)
        servers = Servers(tmp_path, cluster.store(cluster.authority.issue("agent-n1")))
        for part in (admin, servers.store, servers):
            stack.push_async_callback(part.close)
        await secure(admin, KEYS, "n1")
        cluster.etcdctl("role", "revoke-permission", "--prefix", "agent-n1", KEYS.config)
        assert "next: clusterctl config allow" in await lacks(await servers.next_owner())
        await admit_agent(admin, KEYS, "n1")
        assert await lacks(await servers.next_owner()) == ""

        rng, sizes = random.Random(1), [2**20] * 3 + [1000] * 996
        files = {servers.folder / str(n): rng.randbytes(size) for n, size in enumerate(sizes)}
        for path, content in files.items():
            path.write_bytes(content)
        await servers.start()
        shutil.rmtree(servers.folder)
        await servers.start()
        assert {path: path.read_bytes() for path in servers.folder.iterdir()} == files


async def test_an_agent_reads_encrypted_files_but_no_password_hash(tmp_path: Path) -> None:
    OWN_RELEASE.require()
    async with AsyncExitStack() as stack:
        cluster = EtcdCluster.start(tmp_path, 1)
        stack.callback(cluster.stop)
        await cluster.ready()
        admin, store = open_admin(tuple(cluster.endpoints), cluster.admin), cluster.store()
        servers = Servers(tmp_path, cluster.store(cluster.authority.issue("agent-n1")))
        for part in (admin, store, servers.store, servers):
            stack.push_async_callback(part.close)
        await secure(admin, KEYS, "n1")
        await servers.change(a="secret")
        servers.files_keys = ["ab" * 32]
        await (await servers.archive()).encrypt(id_of("ab" * 32))
        assert await servers.published() == {"a": "secret"}
        await store.commit(Transaction((), (Put(KEYS.password("ann"), b"hash"),)))
        with pytest.raises(Denied):
            await servers.store.get(KEYS.password("ann"))
        assert KEYS.password("ann") in {item.key for item in (await collect(store, KEYS))[1]}


async def test_the_largest_set_outlives_interrupted_changes_of_its_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    OWN_RELEASE.require()
    async with AsyncExitStack() as stack:
        cluster = EtcdCluster.start(tmp_path, 1)
        stack.callback(cluster.stop)
        await cluster.ready()
        servers, store = Servers(tmp_path, cluster.store()), cluster.store()
        for part in (store, servers.store, servers):
            stack.push_async_callback(part.close)
        old, new = servers.files_keys = ["ab" * 32, "ef" * 32]
        rng, sizes = random.Random(1), [2**20] * 3 + [1000] * 996
        files = {servers.folder / str(n): rng.randbytes(size) for n, size in enumerate(sizes)}
        for path, content in files.items():
            path.write_bytes(content)
        await servers.start()
        await (await servers.archive()).encrypt(id_of(old))
        commit, archive = store.commit, ConfigArchive(store, KEYS, "one", servers.files_keys.copy)

        async def dying(transaction: Transaction, **more: Any) -> Any:
            """Die after the first write with the new key: of blobs, and then of the head."""
            result = await commit(transaction, **more)
            puts = [one for one in transaction.operations if isinstance(one, Put)]
            if any(
                one.key.startswith(fatal) and key_id_in(one.value) == id_of(new) for one in puts
            ):
                raise Indeterminate("killed")
            return result

        monkeypatch.setattr(store, "commit", dying)
        for fatal in (KEYS.config, KEYS.config_head("one")):  # noqa: B007 - `dying` reads it
            await archive.refresh()
            with pytest.raises(Indeterminate, match="killed"):
                await archive.encrypt(id_of(new))
            reader = await servers.archive()
            contents = await reader.contents((await reader.newest()).digests)
            assert set(contents.values()) == set(files.values())
        await (await servers.archive()).encrypt(id_of(new))
        stored = (await store.list(KEYS.config)).items
        assert {key_id_in(item.value) for item in stored} == {id_of(new)}
        servers.files_keys = [new]
        shutil.rmtree(servers.folder)
        await servers.start()
        assert {path: path.read_bytes() for path in servers.folder.iterdir()} == files


async def test_more_files_than_one_answer_holds_stop_no_backup_or_watch(tmp_path: Path) -> None:
    OWN_RELEASE.require()
    async with AsyncExitStack() as stack:
        cluster = EtcdCluster.start(tmp_path, 1)
        stack.callback(cluster.stop)
        await cluster.ready()
        store = cluster.store()
        stack.push_async_callback(store.close)
        for number in range(70):
            blob = Put(KEYS.config_blob("one", str(number)), bytes(2**20))
            await store.commit(Transaction((), (blob,)), timeout_s=30.0)
        assert len((await collect(store, KEYS))[1]) == 70
        connection = Connection(store, KEYS, Mock(), Mock())
        async with aclosing(follow(connection, on_silence=pytest.fail)) as states:
            assert (await anext(states)).revision == 0
