"""A command line that is nearly right is answered with the one that was meant."""

from reconciler.ports.store import Unavailable
from tests.support.cli.fixtures import KEYS, FakeCluster


def test_the_line_that_was_meant_is_shown_and_not_run(cluster: FakeCluster) -> None:
    before = cluster.online().records(KEYS.root)
    for typed, meant in {
        "--timeout 3s move --why n2 web n2": "--timeout 3s move --why n2 web --to n2",
        "rollback 3 --yes": "rollback --to 3 --yes",
        "move web n2": "move web --to n2",
        "start web n2": "start web --to n2",
        "simulate n1": "simulate --kill n1",
        "get grups": "get --help",
        "rollback --too 3": "rollback --help",
        "rollback --to 2 3": "rollback --help",
    }.items():
        result = cluster.run(*typed.split())
        assert (result.code, result.err.splitlines()[-1]) == (2, f"next: clusterctl {meant}")
    assert cluster.records(KEYS.root) == before


def test_an_unknown_kind_is_a_usage_error_without_a_store(cluster: FakeCluster) -> None:
    cluster.store_errors.append(Unavailable("no member answers"))
    result = cluster.run("get", "grups")
    assert result.code == 2
    assert "no such kind: grups" in result.err
    assert "no member answers" in result.err
