"""`engine: drbd` with `mode: async`. Only the kernel knows which options go together."""

from contextlib import closing

from tests.support.guests.marks import guest_test
from tests.system.guests.drbd_setup import SPEC, Cluster
from tests.system.guests.fixtures import Pair

pytestmark = guest_test


def test_it_connects_moves_and_survives_a_power_loss(pair: Pair) -> None:
    cluster = Cluster(pair, f"{SPEC}  mode: async\n")
    with closing(cluster.sides["n1"]) as first:
        cluster.own("n1", 5)
        first.activate("data", 5)
        cluster.until_record("n1", "n2")
        cluster.write("n1", "first")

        first.deactivate("data", 5)
        cluster.own("n2", 6)
        cluster.sides["n2"].activate("data", 6)
        assert cluster.has("n2", "first")
        cluster.until_record("n1", "n2")
        cluster.write("n2", "second")

        cluster.crash("n2")
        cluster.own("n1", 7)
        first.activate("data", 7)
        assert cluster.store.records["data"][0] == ["n1"]
        assert cluster.has("n1", "first", "second")
