"""Setup that `test_default_engine.py` shares with other tests."""

import pytest

from reconciler.plugin import Registry
from tests.support.cli.fixtures import FakeCluster, Result, TestPdu

AT = ("--address", "10.77.2.9/24")


@pytest.fixture(autouse=True)
def with_monitors(cluster: FakeCluster) -> None:
    real = Registry.discover()
    cluster.catalogue = Registry(real.resource_types(), real.monitor_types(), [TestPdu])


def piped(cluster: FakeCluster, text: str, command: str = "apply") -> Result:
    return cluster.run(command, "-f", "-", stdin=text.encode())
