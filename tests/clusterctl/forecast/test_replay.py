"""What the real loops decided in a simulated cluster comes out the same when it is replayed."""

import json
from pathlib import Path

import pytest

from clusterctl.client.logs import LogLine
from clusterctl.forecast.replay import choose
from reconciler.decide.decide import decide
from reconciler.decide.recording import dump_actions, load_inputs
from reconciler.diagnostics import decisions
from reconciler.loops.decision_log import DecisionLog
from reconciler.loops.state import AgentState
from tests.support.cli.fixtures import FakeCluster, SteadyClock, cluster
from tests.support.simulator import scenarios
from tests.support.simulator.play import play

__all__ = ["cluster"]


def test_each_decision_of_a_failover_is_replayed_alike(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = DecisionLog(tmp_path, SteadyClock(), "1")
    hook = property(lambda _: log.note, lambda *_: None)
    monkeypatch.setattr(AgentState, "on_decision", hook, raising=False)
    assert play(1, scenarios.crash_of_the_owner).violation is None
    specs = {snapshot.specs.revision: snapshot.specs for snapshot, *_ in log._waiting}
    for waiting in log._waiting:
        log.write(*waiting)
    kept = decisions.read(tmp_path, "")
    assert any("fence_requested server/" in summary for *_, summary in kept)
    for _, name, _ in kept:
        whole = json.loads(decisions.unpack(decisions.read(tmp_path, name)[0][2]))
        again = decide(load_inputs(whole["inputs"], specs[whole["revision"]]))
        assert dump_actions(again) == whole["actions"]


def test_only_the_newest_are_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(decisions, "KEPT", 3)
    for name in "12345":
        decisions.write(tmp_path, name, 0.0, "", "{}")
    (tmp_path / "decisions/4").write_text("")
    assert [name for _, name, _ in decisions.read(tmp_path, "")] == ["3", "5"]


def test_files_that_are_no_decisions_are_refused(cluster: FakeCluster) -> None:
    hollow = json.dumps({"id": "1", "version": "9", "revision": 1, "inputs": {}, "actions": {}})
    for text in (b"\xff", "[]", hollow):
        assert cluster.run("replay", cluster.file("saved.json", text)).code == 2


def test_silent_servers_are_not_an_empty_list_of_decisions(cluster: FakeCluster) -> None:
    cluster.applied()
    assert [cluster.run("replay", *words).code for words in ((), ("x" * 300,))] == [3, 3]


def test_a_decision_is_chosen_by_a_bare_name() -> None:
    texts = ("fence_requested server/n1", "group_granted group/web server/n2")
    kept = [LogLine(0.0, "n3", "ID", text) for text in texts]
    assert [choose(kept, name) for name in ("n1", "web", "Server/n1")] == [*kept, kept[0]]
