"""The owner of a floating address loses its clients' network. No monitor is configured."""

import json
import sys

import pytest

from tests.support.faults import marks
from tests.system.everyday.documents import address, group, program
from tests.system.everyday.everyday_cluster import EverydayCluster

pytestmark = marks.long

ADDRESS = "10.77.2.125"
# Nothing listens there, so a refusal shows that a server with the address has answered.
KNOCK = f"""
import os, socket
print(os.strerror(socket.socket().connect_ex(("{ADDRESS}", 9))))
"""


@pytest.fixture
def shop(cluster: EverydayCluster) -> EverydayCluster:
    resources = address("shop-ip", "shop", f"{ADDRESS}/24"), program("shop-job", "shop")
    cluster.apply(group("shop", "n1", "n2"), *resources)
    cluster.wait_group(name="shop", on="n1")
    return cluster


def assert_served_by(cluster: EverydayCluster, server: str, *, not_by: str) -> None:
    cluster.wait_group(name="shop", on=server)
    assert cluster.group("shop")["proof"] == "released"
    assert ADDRESS not in cluster.on(not_by, "ip", "address")
    assert "refused" in cluster.on("client", sys.executable, "-c", KNOCK)


def severities(cluster: EverydayCluster) -> set[str]:
    found = json.loads(cluster.ctl("status", "-o", "json", check=False).out)["attention"]
    return {one["severity"] for one in found if one["object"] == "group/shop"}


def test_the_group_follows_the_network_and_stays_if_nobody_has_it(shop: EverydayCluster) -> None:
    shop.break_("cut", "n1", "--network", "public")  # the link keeps its carrier
    assert_served_by(shop, "n2", not_by="n1")
    assert "n1 is cut off from public" in shop.group("shop")["cause"]
    shop.wait_event("address_cut_off", shop.began, group="shop")

    epoch = shop.group("shop")["epoch"]
    shop.on("n2", "ip", "link", "set", "eth1", "down")
    shop.wait_reason("the link of", "is down on n2", name="shop")
    shop.wait_reason("the group is not moved", name="shop")
    assert "critical" in severities(shop)
    assert shop.group("shop")["epoch"] == epoch

    shop.break_("heal")
    assert_served_by(shop, "n1", not_by="n2")
    shop.on("n2", "ip", "link", "set", "eth1", "up")
    shop.eventually(lambda: "critical" not in severities(shop), "status is no longer critical")
