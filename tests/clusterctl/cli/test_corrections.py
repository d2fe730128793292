"""A command line that is nearly right is answered with the one that was meant."""

from tests.support.cli.fixtures import KEYS, FakeCluster


def test_the_line_that_was_meant_is_shown_and_not_run(cluster: FakeCluster) -> None:
    before = cluster.online().records(KEYS.root)
    for typed, meant in {
        "pause --reason web web --for 5m": "pause --reason web group/web --for 5m",
        "resume web": "resume group/web",
        "get web": "get group/web",
        "--timeout 3s get n1 -o yaml": "--timeout 3s get server/n1 -o yaml",
        "delete web-ip": "delete resource/web-ip",
        "override web --end": "override group/web --end",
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
