"""The stores that the contract suite runs on; one real etcd cluster serves a whole test run."""

from collections.abc import AsyncIterator, Callable, Iterator

import pytest

from reconciler.ports.store import Store
from tests.reconciler.store.fixtures import Rig
from tests.support.lab.etcd_cluster import RELEASES, EtcdCluster, LoopClock, Release
from tests.support.memory_store import MemoryState, MemoryStore


@pytest.fixture(scope="session")
def etcd_clusters(
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Callable[[Release], EtcdCluster]]:
    """A running cluster of one member for each release that is asked for."""
    running: dict[Release, EtcdCluster] = {}

    def of(release: Release) -> EtcdCluster:
        release.require()
        if release not in running:
            directory = tmp_path_factory.mktemp("etcd")
            running[release] = EtcdCluster.start(directory, size=1, release=release)
        return running[release]

    yield of
    for cluster in running.values():
        cluster.stop()


@pytest.fixture(
    params=["memory", *(pytest.param(each, marks=pytest.mark.integration) for each in RELEASES)],
    ids=str,
)
async def rig(request: pytest.FixtureRequest) -> AsyncIterator[Rig]:
    root = f"/{request.node.name}/"
    clients: list[Store] = []

    def keep(store: Store) -> Store:
        clients.append(store)
        return store

    if request.param == "memory":
        state = MemoryState(LoopClock())

        async def compact(revision: int) -> None:
            state.compact(revision)

        yield Rig(lambda: keep(MemoryStore(state)), compact, root)
        await state.close()
    else:
        cluster: EtcdCluster = request.getfixturevalue("etcd_clusters")(request.param)
        await cluster.ready()

        async def compact(revision: int) -> None:
            cluster.etcdctl("compact", str(revision))

        yield Rig(lambda: keep(cluster.store()), compact, root)
    for store in clients:
        await store.close()
