"""A path that was dead at the start and is repaired: multipathd registers it before it is used."""

import re
from collections.abc import Iterator

import pytest

from tests.support.guests.guest import Guest
from tests.support.guests.marks import guest_test
from tests.system.guests.driving import Driving, Store
from tests.system.guests.fixtures import Pair
from tests.system.guests.iscsi import offer, see
from tests.system.guests.multipath_setup import NAME, SPEC

pytestmark = guest_test

START = f"""
modprobe -a dm_multipath dm_round_robin
mkdir -p /etc/multipath
cat >/etc/multipath.conf <<end
defaults {{
  reservation_key file
  user_friendly_names no
  find_multipaths no
  path_grouping_policy multibus
  polling_interval 1
  max_polling_interval 1
}}
end
/lib/systemd/systemd-udevd --daemon
udevadm trigger
udevadm settle
while ! test -b /dev/sdb; do sleep 0.1; done
multipathd
while ! test -b /dev/mapper/{NAME}; do sleep 0.2; done
"""


@pytest.fixture
def owner(pair: Pair) -> Iterator[Driving]:
    pair.two.shell("ip address add 10.77.0.12/24 dev eth0")
    offer(pair.two, "10.77.0.12")
    see(pair.one, pair.two, "10.77.0.12")
    see(pair.two, pair.two)
    pair.two.run("mkfs.ext4", "-q", "/dev/sda")
    pair.one.shell(START)
    made = Driving(pair.one, Store())
    made.open(SPEC.format(device=f"/dev/mapper/{NAME}"))
    yield made
    made.close()


def test_a_repaired_path_is_registered_before_it_is_used(pair: Pair, owner: Driving) -> None:
    def registered(guest: Guest) -> int:
        keys = guest.run("sg_persist", "--in", "--read-keys", "/dev/sda")
        return len(re.findall(r"^\s+0x[0-9a-f]+$", keys, re.MULTILINE))

    pair.one.shell("echo offline >/sys/block/sda/device/state")
    owner.activate("data", 5)
    assert registered(pair.two) == 1

    pair.one.shell("echo running >/sys/block/sda/device/state")
    pair.two.until("the path is registered", lambda two: registered(two) == 2)
    pair.one.shell("for n in $(seq 50); do echo $n >/srv/d/$n; sync -f /srv/d; done")
    assert owner.state("data") == "active"
    owner.deactivate("data", 5)
    assert registered(pair.two) == 0
    assert pair.one.run("multipathd", "getprkey", "map", NAME).strip() == "none"
