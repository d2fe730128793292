"""DRBD over existing data, and under another name. The test plays the coordinator."""

from tests.support.guests.marks import guest_test
from tests.system.guests.drbd_setup import SIZE_MIB, SPEC, Cluster
from tests.system.guests.fixtures import Pair

pytestmark = guest_test


class ClusterWithData(Cluster):
    """Each server begins with a file system of its own."""

    def arrive(self, name: str) -> None:
        self.guests[name].shell(
            f"mkdir -p /mnt/v /tmp/old; echo from-{name} >/tmp/old/from-{name}; "
            f"mount /dev/vda /mnt/v; mkfs.ext4 -q -d /tmp/old /mnt/v/data.img {SIZE_MIB}M; "
            "umount /mnt/v"
        )
        super().arrive(name)

    def holds(self, name: str, text: str) -> bool:
        return self.guests[name].attempt("grep", "-qa", text, "/mnt/v/data.img").code == 0


def test_existing_data_needs_consent_and_survives_a_rename(pair: Pair) -> None:
    cluster = ClusterWithData(pair)
    one, two, records = cluster.sides["n1"], cluster.sides["n2"], cluster.store.records
    try:
        records["data"] = [["n2"], cluster.look("n2")["header"]["current"], 0]
        cluster.own("n2", 5)
        two.activate("data", 5)
        assert cluster.has("n2", "from-n2")
        assert cluster.holds("n1", "from-n1")
        assert pair.one.attempt("test", "-e", "/dev/drbd7788").code != 0

        one.do("ask", name="data", request={"do": "discard", "confirm": "data"})
        cluster.until_record("n1", "n2")
        assert cluster.holds("n1", "from-n2")

        one.do("ask", name="data", request={"do": "isolate", "seconds": 3600})
        cluster.until_record("n2")
        cluster.write("n2", "tuesday")
        two.do("deactivate", name="data", epoch=5)
        for side in (one, two):
            side.do("unfollow", name="data")
            side.open(SPEC.replace("name: data", "name: books"))
            side.do("follow", name="books")
        records["books"] = records.pop("data")
        cluster.own("n2", 6)
        two.activate("books", 6)
        assert cluster.has("n2", "from-n2", "tuesday")
        pair.one.until("is in sync", lambda _: records["books"][0] == ["n1", "n2"])
        assert cluster.holds("n1", "tuesday")
    finally:
        one.close()
        two.close()
