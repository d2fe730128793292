"""A day on servers with systemd: specs come from git, and a failover is foreseen, watched in the
logs, and replayed. The tests run in this order, on one lab."""

import json
import os
import pty
import signal
import subprocess
import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.support.forecast.site import spec
from tests.support.lab.lab_under_test import LabUnderTest, eventually, in_process, needs_systemd_lab
from tests.support.sync.fixtures import commit, needs_git

pytestmark = [*needs_systemd_lab, needs_git, pytest.mark.long]

WAIT_S = 90.0
TALKS = "group: web, type: application, command: [sh, -c, 'while echo tick; do sleep 0.5; done']"
WEB = (
    spec("Group", "web", "{servers: [n2, n3, n1]}")
    + spec("Resource", "held", f"{{{TALKS}}}")
    + spec("Resource", "unit", f"{{{TALKS}, runtime: unit}}")
)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    with LabUnderTest.running(tmp_path_factory.mktemp("day") / "d", "--systemd") as made:
        yield made


def ctl(*words: str, code: int = 0) -> str:
    status, out, err = in_process(*words)
    print("$", *words, f"\n{out}{err}")
    assert status == code
    return out


def shown(*words: str) -> Any:
    return json.loads(in_process(*words, "-o", "json")[1] or "{}")


@contextmanager
def running(*words: str, **streams: Any) -> Iterator[subprocess.Popen]:
    with subprocess.Popen([sys.executable, "-m", "clusterctl", *words], **streams) as process:
        try:
            yield process
        finally:
            process.kill()


def test_the_unit_follows_a_branch_and_takes_over_from_a_killed_syncer(lab: LabUnderTest) -> None:
    conf = lab.directory / "shared/conf"
    conf.mkdir()
    (conf / "web.yaml").write_text(spec("Group", "web", "{servers: [n2]}"))
    commit(conf)
    with running("sync", str(conf)):
        eventually(lambda: shown("sync", "status").get("applied"), "the folder is applied", WAIT_S)
        (lab.plan.node_directory("n1") / "clusterctl/sync.env").write_text(
            "SYNC_OPTIONS=--git /srv/conf --branch main\n"
        )
        lab.output("n1", "systemctl", "enable", "--now", "clusterctl-sync")
        eventually(lambda: len(shown("sync", "status")["syncers"]) == 2, "n1 stands by", WAIT_S)
        ctl("sync", "status")
    (conf / "web.yaml").write_text(WEB)
    made = commit(conf)
    assert f"/srv/conf#main at {made[:7]} is applied" in ctl("sync", "now")
    eventually(lambda: "n2 unit  tick" in in_process("logs", "web")[1], "it runs", WAIT_S)
    assert "clusterctl-sync  + resource/held" in ctl("logs", "server/n1", "--since", "1h")
    assert "n2 held  tick" in lab.output("n2", "clusterctl", "logs", "--local", "held")


def test_top_measures_both_programs_and_gives_the_terminal_back(lab: LabUnderTest) -> None:
    assert [row["memory"] > 0 for row in shown("top")["resources"]] == [True, True]
    ours, its = pty.openpty()
    before, screen = termios.tcgetattr(its), b""
    with running("top", stdin=its, stdout=its) as top:
        while b"MiB" not in screen:
            screen += os.read(ours, 4096)
        os.write(ours, b"q")
        assert (top.wait(WAIT_S), termios.tcgetattr(its)) == (0, before)
    os.close(ours)
    os.close(its)
    assert "resource/held" in ctl("topology")
    assert "RESTARTS" in ctl("top")


def test_a_failover_is_foreseen_followed_and_replayed(lab: LabUnderTest, tmp_path: Path) -> None:
    assert "group web is given to n3" in ctl("simulate", "--kill", "n2")
    seen = tmp_path / "seen"
    with seen.open("w") as file, running("logs", "group/web", "-f", stdout=file) as logs:
        eventually(lambda: "n2 held  tick" in seen.read_text(), "lines of n2", WAIT_S)
        lab.lab("crash", "n2")
        both = ("n3 held  tick", "n3 unit  tick")
        eventually(lambda: all(one in seen.read_text() for one in both), "lines of n3", WAIT_S)
        logs.send_signal(signal.SIGINT)
        assert logs.wait(WAIT_S) == 130
    saved, other = str(tmp_path / "saved.json"), tmp_path / "other.yaml"
    eventually(lambda: "group/web server/n3" in str(shown("replay")), "it is kept", WAIT_S)
    assert "group web is given to n3" in ctl("replay", "web", "--save", saved)
    assert "power off n2" in ctl("replay", "server/n2")
    other.write_text(spec("Group", "web", "{servers: [n2, n1, n3]}"))
    assert "group web is given to n1" in ctl("replay", saved, "-f", str(other), code=1)
    assert "group_granted" in ctl("replay")


def test_the_syncer_outlasts_a_store_without_quorum(lab: LabUnderTest) -> None:
    def log() -> str:
        return lab.output("n1", "journalctl", "-u", "clusterctl-sync")

    conf, tries = lab.directory / "shared/conf", log().count("trying again")
    for server in ("n1", "n3"):
        lab.output(server, "systemctl", "stop", "clusterctl-etcd")
    (conf / "more.yaml").write_text(spec("Group", "more", "{}"))
    made = commit(conf)
    ctl("sync", "now", code=3)
    eventually(lambda: log().count("trying again") > tries, "it says why it waits", WAIT_S)
    for server in ("n1", "n3"):
        lab.output(server, "systemctl", "start", "--no-block", "clusterctl-etcd")
    eventually(lambda: f"{made[:7]} is applied" in log(), "it goes on", WAIT_S)
    lab.output("n1", "systemctl", "stop", "clusterctl-sync")
    print(log())
    assert lab.output("n1", "systemctl", "show", "-P", "Result", "clusterctl-sync") == "success\n"
    assert "no syncer is running" in ctl("status")


def test_a_yes_stops_and_removes_a_group_that_left_git(lab: LabUnderTest) -> None:
    conf = lab.directory / "shared/conf"
    (conf / "web.yaml").unlink()
    commit(conf)
    lab.output("n1", "systemctl", "start", "clusterctl-sync")
    eventually(lambda: shown("sync", "status")["state"] == "unconfirmed", "it asks", WAIT_S)
    assert "confirming stops them: group/web" in ctl("sync", "now", code=5)
    ctl("sync", "now", "--yes")
    assert [group["name"] for group in shown("status")["groups"]] == ["more"]
