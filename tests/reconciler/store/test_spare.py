"""The spare member on real etcd: one pair for each release, which every test leaves as it was."""

from collections.abc import Iterator

import pytest

from tests.support.lab.etcd_cluster import RELEASES
from tests.support.spare.cuts import cut_once
from tests.support.spare.rig import Pair, running_pair

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module", params=RELEASES, ids=str)
def pair(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Pair]:
    with running_pair(tmp_path_factory.mktemp("pair"), request.param) as running:
        yield running


def test_cuts_on_either_side_lose_no_acknowledged_write(pair: Pair) -> None:
    cuts = [cut_once(pair, 1, number) for number in (1, 2, 3)]
    assert {each.victim for each in cuts} == {"n1", "n2"}
    assert {each.how for each in cuts} == {"power", "link", "crash"}


def test_the_spare_makes_no_quorum_with_the_other_server(pair: Pair) -> None:
    pair.take(pair.n1)
    pair.n1.member.kill()
    for _ in range(3):  # several election timeouts
        assert pair.n2.call("try_write", "without-holder", 0.5) is None
        assert not pair.n2.call("spare.is_current", [pair.n2.address])
    assert pair.state(pair.n1).running
    pair.n1.member.start()
    pair.retire(pair.n1)
