"""Real folders and repositories, and syncers on a store in memory."""

from pathlib import Path

import pytest

from tests.support.cli.fixtures import SPECS, FakeCluster, cluster
from tests.support.sync.fixtures import Site, group

__all__ = ["cluster"]


@pytest.fixture
def site(cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> Site:
    # Tests that make single steps renew no lease.
    monkeypatch.setattr("clusterctl.sync.syncer.LEASE_S", 3600.0)
    cluster.file("site/cluster.yaml", SPECS)
    return Site(cluster, Path(cluster.file("site/shop.yaml", group("shop"))).parent)
