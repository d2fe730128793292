"""What happens to every cluster within its first weeks, and must harm nobody."""

import pytest

from tests.support.faults import marks
from tests.system.everyday.documents import address, group, program, script
from tests.system.everyday.everyday_cluster import EverydayCluster

pytestmark = marks.bounded

SHOP = "10.77.2.120/24"


def test_an_address_that_is_taken_off_again_and_again_always_comes_back(
    calm: EverydayCluster,
) -> None:
    """As network managers do at each restart, and in clouds at each renewal of a lease."""
    calm.apply(group("shop"), address("shop-ip", "shop", SHOP), program("shop-job", "shop"))
    calm.wait_group(name="shop")
    owner, epoch = calm.owner("shop"), calm.group("shop")["epoch"]
    began = calm.resource("shop-job")["since"]
    for _ in range(6):  # more often than a group has restarts, or failures
        calm.on(owner, "ip", "address", "del", SHOP, "dev", "eth1")
        calm.eventually(lambda: SHOP in calm.on(owner, "ip", "address"), "the address is back")
        calm.beats_for(1.2)  # sooner it would be somebody who fights for it
    assert (calm.owner("shop"), calm.group("shop")["epoch"]) == (owner, epoch)
    assert calm.resource("shop-job")["since"] == began, "its program runs on"


def test_a_new_resource_with_a_typo_leaves_alone_what_runs(calm: EverydayCluster) -> None:
    calm.apply(group("sales"), program("sales-server", "sales"))
    calm.wait_group(name="sales")
    epoch, began = calm.group("sales")["epoch"], calm.resource("sales-server")["since"]
    calm.apply(program("sales-exporter", "sales", "/usr/bin/pyhton3", "-m", "exporter"))
    calm.wait_failures("sales-exporter", 2)
    calm.wait_reason("sales-exporter", "pyhton3", name="sales")
    assert calm.group("sales")["phase"] == "online"
    calm.apply(program("sales-exporter", "sales"))
    calm.wait_active("sales-exporter")
    assert calm.resource("sales-server")["since"] == began
    assert calm.group("sales")["epoch"] == epoch


def test_a_script_whose_program_nobody_installed_costs_no_server(calm: EverydayCluster) -> None:
    """It can neither start nor stop; once the program is there, it starts by itself."""
    tool = "/var/local/appctl"
    start, stop = f"exec {tool} start", f"exec {tool} stop"
    calm.apply(group("lxc"), script("lxc-one", "lxc", start=start, stop=stop))
    calm.wait_failures("lxc-one", 3, servers=3)
    calm.wait_reason("not found", name="lxc")
    for server in calm.servers:
        calm.on(server, "ln", "-s", "/bin/true", tool)
    calm.wait_group(name="lxc")


def test_a_group_moves_when_somebody_pulls_the_plug_of_its_server(cluster: EverydayCluster) -> None:
    """The servers are described as the install guide does it, which names no GUID of a BMC."""
    specs = [each["spec"]["fencing"]["levels"] for each in cluster.servers_found()]
    assert all("guid" not in level for levels in specs for level in levels)
    owner = cluster.owner()
    cluster.break_("power", owner, "off")
    cluster.wait_group(not_on=owner)
    cluster.beats_on(cluster.owner())
    assert cluster.group()["proof"] == "fenced"


@pytest.mark.long
def test_a_program_that_is_removed_from_a_standby_is_named_before_it_is_needed(
    cluster: EverydayCluster,
) -> None:
    """Within a minute `status` says so, and a failover goes to the other server."""
    tool = "/var/local/stockd"
    for server in cluster.servers:
        cluster.on(server, "ln", "-sf", "/bin/sleep", tool)
    cluster.apply(group("stock"), program("stock-job", "stock", tool, "infinity"))
    cluster.wait_group(name="stock")
    owner = cluster.owner("stock")
    standby, other = (server for server in cluster.servers if server != owner)
    cluster.on(standby, "rm", tool)
    holders = f"{owner} and {other} have it"
    said = f"stock can't go to {standby}: {tool} is missing on that server ({holders})"
    cluster.eventually(lambda: said in cluster.ctl("status").out, said, 60.0)
    cluster.break_("power", owner, "off")
    cluster.wait_group(not_on=owner, name="stock")
    assert cluster.owner("stock") == other
    cluster.on(standby, "ln", "-sf", "/bin/true", tool)
    cluster.eventually(lambda: said not in cluster.ctl("status").out, "nothing is missing", 60.0)
