"""Setup that `test_plan.py` shares with other tests."""

from reconciler.decide.records import Ownership
from tests.support.cli.fixtures import KEYS, FakeCluster


def on_n2(cluster: FakeCluster) -> None:
    owned = Ownership(group="web", epoch=4, owner="n2", boot_id="boot-n2", incarnation="i2")
    cluster.put(KEYS.group("web"), owned)
