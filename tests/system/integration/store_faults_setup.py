"""Setup that `test_store_faults.py` shares with other tests."""

from reconciler.adapters.etcd import EtcdStore, StoreTiming, WatchTiming
from tests.support.lab.etcd_cluster import EtcdCluster

QUICK = StoreTiming(watch=WatchTiming(progress_s=0.1, stale_after_s=0.5))


def open_store(
    cluster: EtcdCluster, stores: list[EtcdStore], first: int = 0, timing: StoreTiming = QUICK
) -> EtcdStore:
    store = cluster.store(endpoints=cluster.endpoints_from(first), timing=timing)
    stores.append(store)
    return store
