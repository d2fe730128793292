"""DRBD with a disk that fails or is replaced. The test plays the coordinator."""

from collections.abc import Iterator

import pytest

from tests.support.guests.marks import guest_test
from tests.system.guests.drbd_setup import SPEC, Cluster
from tests.system.guests.driving import Driving, Refused
from tests.system.guests.fixtures import Pair

pytestmark = guest_test


class WaitingCluster(Cluster):
    """As under an agent, a blank disk waits until the other side is primary."""

    def arrive(self, name: str) -> None:
        guest = self.guests[name]
        guest.shell("mkdir -p /mnt/v; mount /dev/vda /mnt/v")
        side = self.sides[name] = Driving(guest, self.store)
        side.open(SPEC)
        self.follow(name)

    def follow(self, name: str) -> None:
        self.sides[name].do("has_primary", value=False)
        self.sides[name].do("follow", name="data")
        self.guests[name].until("follows", lambda _: self.look(name) != {})

    def is_attached(self, name: str) -> bool:
        return self.guests[name].attempt("test", "-e", "/dev/drbd7788").code == 0


@pytest.fixture(scope="module")
def cluster(pair: Pair) -> Iterator[WaitingCluster]:
    cluster = WaitingCluster(pair)
    yield cluster
    for side in cluster.sides.values():
        side.close()


def test_a_new_mirror_is_built_from_its_first_primary(cluster: WaitingCluster) -> None:
    cluster.own("n1", 5)
    cluster.sides["n1"].activate("data", 5)
    assert not cluster.is_attached("n2")
    cluster.sides["n2"].do("has_primary", value=True)
    cluster.until_record("n1", "n2")
    cluster.write("n1", "first")


def test_a_primary_that_lost_its_disk_leaves_the_data_to_its_peer(cluster: WaitingCluster) -> None:
    one, two = cluster.sides["n1"], cluster.sides["n2"]
    cluster.guests["n1"].shell("drbdsetup detach 7788 --force")
    cluster.write("n1", "diskless")
    one.deactivate("data", 5)
    assert cluster.store.records["data"][0] == ["n2"]
    with pytest.raises(Refused):
        one.activate("data", 5)
    cluster.own("n2", 6)
    two.activate("data", 6)
    assert cluster.has("n2", "first", "diskless")
    cluster.until_record("n1", "n2")


def test_a_replaced_disk_is_not_filled_from_a_stale_secondary(cluster: WaitingCluster) -> None:
    one, two = cluster.sides["n1"], cluster.sides["n2"]
    one.do("ask", name="data", request={"do": "isolate", "seconds": 3600})
    cluster.until_record("n2")
    cluster.write("n2", "lost")
    two.deactivate("data", 6)
    two.do("unfollow", name="data")
    cluster.guests["n2"].shell("rm /mnt/v/data.*")
    one.do("ask", name="data", request={"do": "rejoin"})
    cluster.follow("n2")
    assert cluster.look("n2")["header"]["fresh"]
    assert not cluster.is_attached("n2")

    accepted = one.do("ask", name="data", request={"do": "accept", "confirm": "data"})
    cluster.store.records["data"] = [["n1"], accepted["generation"], 7]
    cluster.own("n1", 7)
    one.activate("data", 7)
    two.do("has_primary", value=True)
    cluster.until_record("n1", "n2")
    assert cluster.has("n1", "first", "diskless")
    one.deactivate("data", 7)
