"""Setup that `test_device_rules.py` shares with other tests."""

from reconciler.decide.records import ServerFacts
from reconciler.decide.records.storage_facts import Device, StorageFacts
from tests.support.cli.fixtures import KEYS, FakeCluster

DATA = """\
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: data}
spec:
  group: web
  type: mirror-disk
  device: /dev/vg0/data
  size: 64MiB
  mountPoint: /srv/data
"""
GOOD = Device(names=("/dev/dm-0", "/dev/vg0/data"), size=64 << 20, holds="ext4")


def tell(cluster: FakeCluster, server: str, *devices: Device, **more: object) -> None:
    storage = StorageFacts.model_validate({"devices": devices, **more})
    facts = ServerFacts(server=server, boot_id=f"boot-{server}", storage=storage)
    cluster.put(KEYS.server_facts(server), facts)
