"""The addresses and ports of the store's members."""

import json
from pathlib import Path

import pytest

from clusterctl.bootstrap import etcd_member
from clusterctl.host.facts import Facts
from clusterctl.host.layout import Layout
from reconciler.adapters.etcd.admin import EtcdMember
from tests.support.cli.fixtures import FakeCluster
from tests.support.lab.bootstrap_enrolment_setup import FakeAdmin

# The public addresses sort first, as etcd lists them.
FACTS = Facts(
    cluster="demo",
    networks={"private": "10.2.0.0/24", "public": "10.1.0.0/24"},
    etcd_heartbeat_ms=50,
    etcd_election_ms=500,
)


def member(number: int, *, learner: bool = False) -> EtcdMember:
    clients = tuple(f"https://10.{network}.0.{number}:2379" for network in (1, 2))
    return EtcdMember(number, f"n{number}", (f"https://10.2.0.{number}:2380",), clients, learner)


def test_endpoints_are_the_own_member_then_the_private_network_then_the_public_one() -> None:
    found = etcd_member.endpoints_of([member(number) for number in (1, 2, 3)], "n2", FACTS)
    hosts = ("10.2.0.2", "10.2.0.1", "10.2.0.3", "10.1.0.1", "10.1.0.3")
    assert found == tuple(f"https://{host}:2379" for host in hosts)


async def test_a_learner_keeps_its_one_peer_url() -> None:
    admin = FakeAdmin([member(1), member(2, learner=True)])
    await etcd_member.use_all_networks(admin)
    assert [len(each.peer_urls) for each in admin.known] == [2, 1]


async def test_the_list_that_a_joiner_was_given_stays_exact(tmp_path: Path) -> None:
    admin = FakeAdmin([member(1)])
    await admin.add_learner("https://10.2.0.2:2380")
    await etcd_member.use_all_networks(admin)
    assert admin.known[0] == member(1)
    await etcd_member.use_all_networks(admin, for_joiner=True)
    initial = etcd_member.initial_cluster(admin.known)
    text = etcd_member.member_config(Layout(tmp_path), FACTS, "n2", ("10.2.0.2",), initial)
    assert json.loads(text)["initial-cluster"].split(",") == [
        "n1=https://10.1.0.1:2380",
        "n1=https://10.2.0.1:2380",
        "n2=https://10.2.0.2:2380",
    ]


def test_older_servers_can_read_the_facts_of_a_cluster_with_the_usual_ports() -> None:
    assert "port" not in FACTS.to_text()
    other = FACTS.model_copy(update={"peer_port": 12380})
    assert Facts.model_validate_json(other.to_text()).ports == (2379, 12380)


@pytest.mark.parametrize("ports", ["2379", "1,1", "0,5", "1,70000", "7401,5", "a,b", "1,2,2"])
def test_unusable_ports_are_refused(cluster: FakeCluster, ports: str) -> None:
    result = cluster.run("cluster", "init", "demo", "--store-ports", ports)
    assert result.code == 2
    assert "two different ports" in result.err
