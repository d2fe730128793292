"""What the store tells the package before a downgrade."""

import pytest

from clusterctl.bootstrap import downgrade
from clusterctl.bootstrap.certificates import fingerprint, make_authority
from clusterctl.bootstrap.first_server import write_access
from clusterctl.client.connection import CliContext
from clusterctl.host.layout import Layout
from reconciler.decide.records import Ownership
from reconciler.ports.store import Unavailable
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.cli.fixtures import cluster as cluster

FIRST_CA = make_authority("demo").pem


def check(cluster: FakeCluster, trusted: bytes = FIRST_CA) -> tuple[int, str]:
    layout = Layout(cluster.directory)
    layout.prepare()
    write_access(layout, "demo", "n1", ("https://127.0.0.1:1",), admin=False)
    layout.certificate("ca").write_bytes(trusted)
    code = downgrade.main(CliContext(open_store=cluster.open_store, layout=layout))
    return code, cluster.capsys.readouterr().out


def test_a_managed_group_is_no_obstacle(cluster: FakeCluster) -> None:
    assert check(cluster.applied().online()) == (0, "")


@pytest.mark.parametrize(
    "record",
    [
        Ownership(group="web", epoch=1, owner=None, left_on="n1"),
        Ownership(group="web", epoch=1, owner="n1", adopting=True),
        b"damaged",
    ],
)
def test_a_group_that_may_run_outside_is_one(cluster: FakeCluster, record) -> None:
    cluster.put(KEYS.group("web"), record)
    code, text = check(cluster)
    assert (code, text.partition("next: ")[2]) == (3, "clusterctl adopt web\n")


def test_a_protected_store_is_one(cluster: FakeCluster) -> None:
    cluster.put(KEYS.protection, b"{}")
    assert "protected store" in check(cluster)[1]


def test_each_stage_of_a_ca_rotation_is_one(cluster: FakeCluster) -> None:
    new = make_authority("demo", identity=fingerprint(FIRST_CA)).pem
    for trusted in (FIRST_CA + new, new + FIRST_CA, new):
        assert "CA was rotated" in check(cluster, trusted)[1]


def test_an_unreachable_store_is_a_failure(cluster: FakeCluster) -> None:
    cluster.store_errors.append(Unavailable("no answer"))
    assert check(cluster) == (1, "")
