"""Two groups on a cluster in memory, with a clock and a quorum that a test can change."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack

import pytest

from reconciler.decide.records import Session
from reconciler.decide.records.maintenance import FEATURE
from tests.clusterctl.web.api.fixtures import PAYROLL, World
from tests.support.cli.fixtures import KEYS, FakeCluster, cluster
from tests.support.notices.fixtures import _no_proxy, pki
from tests.support.notices.given import document

__all__ = ["_no_proxy", "cluster", "pki"]

_MORE = document("Group", "payroll", "{startup: manual}") + document("Resource", "pay", PAYROLL)
_CONTENTS: dict[str, bytes] = {}


@pytest.fixture
def two_groups(cluster: FakeCluster) -> FakeCluster:
    if not _CONTENTS:
        assert cluster.online().run("apply", cluster.file("more.yaml", _MORE)).code == 0
        for key, value in cluster.records(KEYS.session("")).items():
            cluster.put(key, Session.from_bytes(value).model_copy(update={"features": (FEATURE,)}))
        _CONTENTS.update(cluster.records(KEYS.root))
    for key, value in _CONTENTS.items():
        cluster.put(key, value)
    return cluster


@pytest.fixture
async def world(two_groups: FakeCluster) -> AsyncIterator[World]:
    async with AsyncExitStack() as stack:
        yield World(two_groups, stack)
