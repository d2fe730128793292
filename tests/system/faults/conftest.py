"""Labs for the fault tests: one for each module, whose tests begin with everything whole."""

from collections.abc import Iterator

import pytest

from tests.support.faults.cluster_under_test import ClusterUnderTest
from tests.support.faults.fixtures import lab_of


@pytest.fixture(scope="module")
def module_cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[ClusterUnderTest]:
    with lab_of(ClusterUnderTest, request, tmp_path_factory) as made:
        yield made


@pytest.fixture
def cluster(module_cluster: ClusterUnderTest) -> Iterator[ClusterUnderTest]:
    """Everything whole before the test; after it, nothing ever ran twice."""
    module_cluster.make_whole()
    module_cluster.beats_on(module_cluster.owner())
    yield module_cluster
    module_cluster.assert_safe()
