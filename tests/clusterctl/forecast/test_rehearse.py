"""`clusterctl rehearse` in real labs, which also tells whether `simulate` is right."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cli.fixtures import KEYS, FakeCluster, cluster
from tests.support.forecast.simulate_setup import bring_online
from tests.support.forecast.site import PING, site, spec
from tests.support.lab.lab_under_test import clusterctl, needs_lab, traces

__all__ = ["cluster"]

pytestmark = [*needs_lab, pytest.mark.long]


@pytest.mark.parametrize(
    ("more", "faults", "expected", "foreseen"),
    [
        pytest.param("", "--kill alpha", "moves gamma", True, id="crash"),
        pytest.param("", "--kill alpha --kill beta --for 5s", "down", True, id="no-quorum"),
        pytest.param("", "--cut alpha/front --for 20s", "moves gamma", True, id="cable"),
        pytest.param(PING, "--cut alpha/front", "moves gamma", False, id="monitor"),
    ],
)
def test_a_rehearsal(
    tmp_path_factory: pytest.TempPathFactory,
    monkeypatch: pytest.MonkeyPatch,
    more: str,
    faults: str,
    expected: str,
    foreseen: bool,
) -> None:
    folder: Path = tmp_path_factory.mktemp("r")
    text = site(more=more)
    if more == PING:  # so that it is the monitor that moves the group
        text = text.replace("type: floating-ip", "type: floating-ip, moveIfCutOff: false")
    (specs := folder / "site.yaml").write_text(text)
    monkeypatch.setenv("TMPDIR", str(folder))
    monkeypatch.setenv("CLUSTERCTL_CLUSTER", "not/for/the/lab")
    done = clusterctl("rehearse", "-f", str(specs), "-o", "json", *faults.split(), check=False)
    print(done.stderr, done.stdout)
    (shop,) = json.loads(done.stdout)["groups"]
    assert [shop["before"], shop["result"], *shop["after"]] == ["alpha", *expected.split()]
    assert (done.returncode, bool(shop["outageSeconds"])) == (
        (0, True) if shop["after"] else (1, False)
    )
    assert ("predicted a different outcome" not in done.stdout) == foreseen
    assert list(folder.iterdir()) == [specs]


def test_a_rehearsal_that_is_ended_leaves_nothing(tmp_path_factory: pytest.TempPathFactory) -> None:
    folder = tmp_path_factory.mktemp("r")
    (specs := folder / "site.yaml").write_text(site())
    command = [sys.executable, "-m", "clusterctl", "rehearse", "-f", specs, "--kill", "alpha"]
    environment = {**os.environ, "TMPDIR": str(folder)}
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as process:
        assert any("injecting the faults" in line for line in process.stderr)
        (lab,) = folder.glob("clusterctl-*")
        process.terminate()
        assert (process.stderr.read(), process.wait()) == ("interrupted\n", 130)
    assert (traces(lab), lab.exists()) == ([], False)


@pytest.mark.filterwarnings("ignore:subprocess .* is still running")  # the lab's first process
def test_groups_of_a_live_cluster_begin_where_they_really_run(cluster: FakeCluster) -> None:
    bring_online(cluster)
    before = cluster.records(KEYS.root)
    prefers_others = cluster.file("web.yaml", spec("Group", "web", "{servers: [n3, n2, n1]}"))
    result = cluster.run("rehearse", "--kill", "n1", "-f", prefers_others)
    assert "moves n1 n3 about" in " ".join(result.out.split()), result
    assert cluster.records(KEYS.root) == before
