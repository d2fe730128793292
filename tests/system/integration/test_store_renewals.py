"""While nothing is written, the renewals of a session stand in for a watch's progress requests."""

import asyncio
from pathlib import Path

import pytest

from reconciler.adapters.etcd import StoreTiming, WatchTiming
from reconciler.adapters.etcd.wire import WatchAnswer, WatchStream
from reconciler.ports.store import Put, Transaction
from tests.support.lab.etcd_cluster import RELEASES, EtcdCluster
from tests.support.store.watching import Watched
from tests.system.integration.store_faults_setup import open_store

pytestmark = [pytest.mark.integration, pytest.mark.long]


async def test_renewals_vouch_for_a_deaf_stream_only_until_something_is_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    RELEASES[0].require()
    cluster = await asyncio.to_thread(EtcdCluster.start, tmp_path, release=RELEASES[0])
    store = open_store(cluster, [], timing=StoreTiming(watch=WatchTiming()))
    read, watched = WatchStream.read, Watched(store, "/run/")
    answers: list[WatchAnswer] = []

    async def lost_after_a_notification(stream: WatchStream) -> WatchAnswer:
        while any(not one.created for one in answers):
            await read(stream)
        answers.append(await read(stream))
        return answers[-1]

    async def renew(lease: int) -> None:
        while True:
            await store.keep_alive(lease, key="/run/session", timeout_s=10)
            await asyncio.sleep(0.1)

    monkeypatch.setattr(WatchStream, "read", lost_after_a_notification)
    try:
        await cluster.restore()
        lease = (await store.grant(60)).lease
        await store.commit(Transaction((), (Put("/run/session", b"", lease),)))
        await store.commit(Transaction((), (Put("/elsewhere", b""),)))
        async with asyncio.TaskGroup() as tasks:
            renewing = tasks.create_task(renew(lease))
            await watched.until(lambda seen: len(seen.batches) > 10)
            assert not any(batch.stale_reason for batch in watched.batches)
            await store.commit(Transaction((), (Put("/run/missed", b""),)))
            await watched.until(lambda seen: seen.last.stale_reason is not None)
            renewing.cancel()
    finally:
        await watched.close()
        await store.close()
        cluster.stop()
