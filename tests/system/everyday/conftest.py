"""Labs of the everyday tests: one for each module, as those of the fault tests."""

from collections.abc import Iterator

import pytest

from tests.support.faults.fixtures import lab_of
from tests.system.everyday.everyday_cluster import EverydayCluster


@pytest.fixture(scope="module")
def module_cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[EverydayCluster]:
    with lab_of(EverydayCluster, request, tmp_path_factory) as made:
        yield made


@pytest.fixture
def cluster(module_cluster: EverydayCluster) -> Iterator[EverydayCluster]:
    """Everything whole before the test; after it `web` never ran twice, and nothing is left."""
    module_cluster.make_whole()
    module_cluster.begin_test()
    yield module_cluster
    module_cluster.assert_safe()
    module_cluster.take_all_back()


@pytest.fixture
def calm(cluster: EverydayCluster) -> Iterator[EverydayCluster]:
    """The same for what may cost nobody else anything: no server is reset, `web` runs on."""
    yield cluster
    cluster.assert_nobody_harmed()
