"""`logs` tells a script whether there was no output, or none could be read."""

from types import SimpleNamespace

from clusterctl.cli.commands import logs
from reconciler.decide.records.logs import LogBatch
from reconciler.diagnostics.log_file import LogFile
from tests.support.cli.fixtures import FakeCluster, cluster
from tests.support.cli.screens_setup import served

__all__ = ["cluster", "served"]


def test_it_fails_only_if_no_server_can_read(served: FakeCluster) -> None:
    for server, code in (("n1", 0), ("n2", 6)):
        (served.directory / server / "scripts/web-ip.log").mkdir(parents=True)
        result = served.run("logs", "web")
        assert (result.code, "Is a directory" in result.err) == (code, True)


def test_it_fails_if_the_local_reader_does(cluster: FakeCluster) -> None:
    here = cluster.directory
    config = SimpleNamespace(server="n1", run_directory=here, state_directory=here)
    cluster.monkeypatch.setattr("reconciler.config.load_config", lambda _: config)
    assert cluster.run("logs", "web-ip", "--local").code == 0
    (here / "scripts/web-ip.log").mkdir(parents=True)
    assert cluster.run("logs", "web-ip", "--local").code == 6


def test_a_long_log_without_new_lines_is_no_failure(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setattr("reconciler.diagnostics.log_file.MAX_BYTES", 10)
    cluster.file("long.log", "old\n" * 10)
    log = LogFile(cluster.directory / "long.log", "web")
    assert log.tail(1, float("inf"), float("inf")) == []
    assert log.problem
    assert not logs._has_failed(LogBatch(note=log.problem, is_read=not log.has_failed))
