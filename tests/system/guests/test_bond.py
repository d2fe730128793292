"""The probe of the monitor `link` on a bond of a real kernel."""

from tests.support.guests.guest import Guest
from tests.support.guests.marks import guest_test
from tests.system.guests.machine_setup import python

pytestmark = guest_test

BOND = """
modprobe bonding miimon=100 max_bonds=1
modprobe veth
for member in left right; do
  ip link add name $member type veth peer name $member-end
  ip link set dev $member-end up
  echo +$member >/sys/class/net/bond0/bonding/slaves
done
ip link set dev bond0 up
"""
WAIT_FOR = """
import sys, time
from reconciler.probe.link import examine
settings = {"interface": "bond0", "speed": 20000, "members": 1}
while (answer := examine(settings))["result"] != sys.argv[1]:
    time.sleep(0.2)
print(answer["reason"])
"""


def test_a_bond_loses_one_member_after_the_other(alone: Guest) -> None:
    alone.shell(BOND)
    assert "at 20000 Mbit/s" in python(alone, WAIT_FOR, "ok")
    alone.shell("ip link set dev left-end down")
    assert "1 of 2 members of bond0 work; down: left" in python(alone, WAIT_FOR, "degraded")
    alone.shell("ip link set dev right-end down")
    assert "no carrier" in python(alone, WAIT_FOR, "down")
