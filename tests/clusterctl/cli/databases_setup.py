"""Setup that the tests of new and restored databases share."""

from reconciler.decide.records import StoreLife
from tests.support.cli import instances
from tests.support.cli.fixtures import KEYS, FakeCluster

REDIS = instances.DB.replace("pgsqlms", "redis")
APP = """\
apiVersion: clusterctl/v1
kind: Group
metadata: {name: app}
spec: {servers: [n1, n2, n3], with: [{group: db}]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: app-ip}
spec: {group: app, type: floating-ip, address: 10.77.2.109/24}
"""


def restore(cluster: FakeCluster, generation: int) -> None:
    cluster.put(KEYS.store_life, StoreLife(store_id="store", generation=generation))
