"""What nobody may write any more is refused where it is written; what is stored goes on."""

import pytest

from tests.support.cli.fixtures import SPECS, FakeCluster

GOOD = "address: 10.77.2.100/24}"
LINE = SPECS.splitlines().index(f"spec: {{group: web, type: floating-ip, {GOOD}") + 1


@pytest.mark.parametrize(
    ("bad", "said"),
    [
        ("address: 10.77.2.0/24}", "10.77.2.0 is the network address of its subnet"),
        ("address: 10.77.2.255}", "10.77.2.255 is the broadcast address of its network"),
        ("address: 10.77.2.127/25}", "10.77.2.127 is the broadcast address of its network"),
        ("address: 10.77.2.100/8}", "the network is 10.77.2.0/24, write 10.77.2.100/24"),
        ("address: 10.77.2.100/0}", "the prefix would make all of 0.0.0.0/0 local"),
        (
            "address: 10.77.2.100, interface: 'eth0:1'}",
            "eth0:1 is the label of an address, not an interface: write eth0",
        ),
    ],
)
def test_an_address_that_cannot_work_is_refused_with_its_line(
    cluster: FakeCluster, bad: str, said: str
) -> None:
    result = cluster.run("apply", "-f", cluster.file("specs.yaml", SPECS.replace(GOOD, bad)))
    assert result.code == 2
    (line,) = [line for line in result.err.splitlines() if "E0317" in line]
    assert f"specs.yaml:{LINE}:" in line
    assert said in line


@pytest.mark.parametrize("good", ["address: 10.77.2.100/32}", "address: 10.77.2.1/31}"])
def test_a_longer_prefix_is_fine(cluster: FakeCluster, good: str) -> None:
    specs = cluster.file("specs.yaml", SPECS.replace(GOOD, good))
    assert cluster.run("apply", "-f", specs).code == 0


def test_what_an_older_version_stored_hinders_neither_a_change_nor_a_rollback(
    cluster: FakeCluster,
) -> None:
    old = cluster.file("old.yaml", SPECS.replace(GOOD, "address: 10.77.2.100/8}"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("clusterctl.planning.rules.table.check_written", lambda *_: ())
        assert cluster.run("apply", "-f", old).code == 0
    server = SPECS.split("---\n")[-1]
    other = cluster.file("other.yaml", server.replace("http.server", "http.server, '81'"))
    assert cluster.run("apply", "-f", other).code == 0
    assert cluster.run("apply", "-f", cluster.file("specs.yaml", SPECS)).code == 0
    result = cluster.run("rollback", "--to", "1")
    assert result.code == 0, result.err
    assert "warning: spec.address: the prefix would make all of 10.0.0.0/8 local" in result.err
