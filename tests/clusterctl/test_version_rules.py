"""During a rolling upgrade nothing is applied that would leave an older agent without specs."""

import pytest

from clusterctl.version_rules import _newer_part
from reconciler.decide.records import Session
from reconciler.plugin import Registry, installed
from specs.load import ObjectRef, Source, load
from tests.clusterctl.conftest import KEYS, SPECS, FakeCluster, TestPdu

WEB = "target: group/web"


@pytest.mark.parametrize(
    ("kind", "spec", "what"),
    [
        ("Group", "failover: {mode: ask}", "mode: ask"),
        ("Monitor", f"type: tcp, {WEB}, port: 80", "type tcp"),
        ("Monitor", f"type: http, {WEB}, url: 'http://[::1]/', rejectBody: x", "field rejectBody"),
    ],
)
def test_it_is_refused_with_its_place(
    cluster: FakeCluster, kind: str, spec: str, what: str
) -> None:
    text = f"apiVersion: clusterctl/v1\nkind: {kind}\nmetadata: {{name: new}}\nspec: {{{spec}}}\n"
    real = installed()
    cluster.catalogue = Registry(real.resource_types(), real.monitor_types(), [TestPdu])
    result = cluster.online().run("apply", "-f", cluster.file("new.yaml", text))
    assert result.code == 5, result.err
    assert f"new.yaml:1: the agent of n1, n2, n3 is too old for {what};" in result.err


@pytest.mark.parametrize(
    ("count", "code", "text"), [(6, 5, "too old for field heartbeatNeighbours"), (3, 2, "2 or 4")]
)
def test_neighbours_are_refused(cluster: FakeCluster, count: int, code: int, text: str) -> None:
    specs = SPECS.replace("  networks:", f"  heartbeatNeighbours: {count}\n  networks:")
    for key, value in cluster.online().records(KEYS.session("n")).items():
        cluster.put(
            key, Session.from_bytes(value).model_copy(update={"features": ("maintenance",)})
        )
    result = cluster.run("apply", "-f", cluster.file("specs.yaml", specs))
    assert result.code == code
    assert text in result.err


def test_the_choice_of_the_stores_election_is_a_newer_field() -> None:
    text = "{apiVersion: clusterctl/v1, kind: Cluster, metadata: {name: c}, spec: {%s}}"
    networks = "networks: [{name: private, cidr: 10.0.0.0/24}]"
    for more, what in (("", ""), (", storeElection: wait", "field storeElection")):
        specs = load([Source("c.yaml", (text % (networks + more)).encode())], installed())
        assert _newer_part(specs, ObjectRef("Cluster", "c"), frozenset()) == what
