"""LVM on a mirror without a file system, with either engine, through a move and a power loss."""

from collections.abc import Iterator

import pytest

from tests.support.guests.marks import guest_test
from tests.support.lab.groups import ocf
from tests.system.guests.drbd_setup import SPEC, Cluster
from tests.system.guests.driving import Driving, Refused
from tests.system.guests.fixtures import Pair

pytestmark = guest_test

RAW = SPEC.replace("  mountPoint: /srv/d\n  formatConsent: first-build", "  fileSystem: none")
PATH = "/run/clusterctl-devices/data"
SLOW = dict.fromkeys(("startTimeout", "stopTimeout", "monitorTimeout", "monitorInterval"), "200s")
USERS = {
    "LVM-activate": {"vgname": "data", "vg_access_mode": "system_id"},
    "Filesystem": {"device": "/dev/data/files", "directory": "/srv/d", "fstype": "ext4"},
}

# A guest runs no udev. DRBD's own loop device shows the same data, so LVM must not see it.
PREPARE = """
cat >/etc/lvm/lvm.conf <<END
global {{ system_id_source = "uname" }}
devices {{ filter = ["a|^/dev/{kind}|", "r|.*|"] obtain_device_list_from_udev = 0 }}
activation {{ udev_sync = 0 udev_rules = 0 }}
END
modprobe -a dm-mod loop fuse
mkdir -p /srv/d
"""
MAKE = f"""
vgcreate --setautoactivation n data "$(realpath {PATH})"
lvcreate --name files --size 16M --zero n data
mkfs.ext4 -q /dev/data/files
vgchange --activate n data
"""


@pytest.fixture(params=["own", "drbd"])
def cluster(pair: Pair, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    for guest in (pair.one, pair.two):
        guest.shell(PREPARE.format(kind="loop" if request.param == "own" else "drbd"))
    cluster = Cluster(pair, RAW.replace("engine: drbd", f"engine: {request.param}"))
    for side in cluster.sides.values():
        side.open("".join(ocf("web", agent, given, **SLOW) for agent, given in USERS.items()))
    yield cluster
    for name, guest in cluster.guests.items():
        if name in cluster.sides:
            cluster.crash(name)
        guest.start()
        guest.wait()


def start(side: Driving, epoch: int, *names: str) -> None:
    """An emulated guest may need longer to load the probe process than the product allows."""

    def has_started(name: str) -> bool:
        try:
            side.activate(name.lower(), epoch)
        except Refused as refusal:
            if "the probe process hung" not in str(refusal):
                raise
            return False
        return True

    for name in names:
        side.guest.until(f"starts {name}", lambda _, name=name: has_started(name))


def test_a_volume_group_moves_with_its_data(cluster: Cluster) -> None:
    one, two = cluster.sides["n1"], cluster.sides["n2"]
    cluster.own("n1", 5)
    one.activate("data", 5)
    one.guest.shell(MAKE)
    start(one, 5, *USERS)
    cluster.write("n1", "first")
    cluster.until_record("n1", "n2")
    assert two.guest.attempt("test", "-L", PATH).code != 0

    with pytest.raises(Refused, match="still held on this server by dm-"):
        one.deactivate("data", 5)
    assert cluster.look("n1")["serves"]
    for name in (*reversed(USERS), "data"):
        one.deactivate(name.lower(), 5)
    assert one.guest.attempt("test", "-L", PATH).code != 0

    cluster.own("n2", 6)
    start(two, 6, "data", *USERS)
    assert cluster.has("n2", "first")

    cluster.until_record("n1", "n2")
    cluster.write("n2", "second")
    cluster.crash("n2")
    cluster.own("n1", 7)
    start(one, 7, "data", *USERS)
    assert cluster.has("n1", "first", "second")

    # A logical volume that is active but idle does not fail the stop.
    one.deactivate("filesystem", 7)
    one.deactivate("data", 7)
    assert one.guest.run("dmsetup", "ls") == "No devices found\n"
