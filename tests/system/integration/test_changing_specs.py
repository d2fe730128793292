"""Plans, questions, progress and drift with real agents. The tests build on each other."""

import json
import os
import pty
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, eventually, in_process, needs_lab

pytestmark = [
    pytest.mark.timeout(400),
    *needs_lab,
    pytest.mark.long,
    pytest.mark.usefixtures("site"),
]

WEB = SOURCE / "examples/01-web/web.yaml"


def run(*words: str, code: int = 0) -> str:
    status, out, err = in_process(*words)
    print("$", *words, f"\n{out}{err}")
    assert status == code, err
    return out


def outcomes(*words: str, code: int = 0) -> list[dict[str, Any]]:
    return list(json.loads(run(*words, "--wait", "-o", "json", code=code))["outcomes"])


def installed() -> str:
    return run("get", "cluster,servers", "-o", "yaml") + "---\n"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    with LabUnderTest.running(tmp_path_factory.mktemp("lab") / "d") as lab:
        run("wait", "server/n1", "server/n2", "server/n3", "--for", "online", "--timeout", "60s")
        assert "group/web: starts" in run("plan", str(WEB), code=1)
        run("apply", str(WEB), "--wait")
        yield lab


def test_a_move_goes_where_it_was_planned_and_is_measured(site: LabUnderTest) -> None:
    (moved,) = outcomes("set", "web", "servers=[n3, n2]")
    assert (moved["text"], moved["outageMs"] > 0) == ("is online on n3", True)
    assert "10.77.2.100" in site.output("n3", "ip", "address")


def test_a_terminal_is_asked_and_sees_the_restart() -> None:
    ours, theirs = pty.openpty()
    try:
        os.write(ours, b"y\n")
        argv = [sys.executable, "-m", "clusterctl", "set", "web-server", "env.PORT=1"]
        subprocess.run(argv, stdin=theirs, stdout=theirs, stderr=theirs, check=True, timeout=150)
        seen = os.read(ours, 65536).decode()
    finally:
        os.close(ours)
        os.close(theirs)
    print(seen)
    order = (
        "down for about",
        "[y/N]",
        "web-server has stopped",
        "web-server has started",
        ", outage ",
    )
    assert sorted(order, key=seen.index) == list(order)
    assert "not measured" not in seen


def test_a_typo_fails_the_wait_and_a_rollback_mends_it() -> None:
    (broken,) = outcomes("set", "web-server", "command[0]=pyhton3", "--yes", code=6)
    assert "pyhton3" in broken["text"]
    assert [one["result"] for one in outcomes("rollback")] == ["done"]


def test_an_address_that_was_taken_off_is_state_drift(site: LabUnderTest) -> None:
    run("set", "web-address", "driftPolicy=report", "--wait")
    eventually(lambda: in_process("drift")[0] == 0, "no drift")
    owner = json.loads(run("get", "group/web", "-o", "json"))[0]["status"]["owner"]
    site.output(owner, "ip", "address", "flush", "to", "10.77.2.100/32")
    eventually(lambda: "web-address should be active" in in_process("drift")[1], "state drift")
    assert "spec.driftPolicy: report" in run("drift", str(WEB), code=1)
    run("rollback", "--wait")
    eventually(lambda: in_process("drift")[0] == 0, "the address is back")


def test_prune_stops_a_resource_and_a_rollback_starts_it(tmp_path: Path) -> None:
    path = tmp_path / "less.yaml"
    path.write_text(installed() + run("get", "group/web", "resource/web-address", "-o", "yaml"))
    run("apply", str(path), "--prune", "--stop", "--wait")
    run("rollback", "--wait")
    eventually(lambda: in_process("drift")[0] == 0, "the resource runs again")


def test_a_renamed_group_stops_before_its_successor_starts(tmp_path: Path) -> None:
    path = tmp_path / "shop.yaml"
    path.write_text(installed() + WEB.read_text().replace(": web", ": shop"))
    run("plan", str(path), "--prune", code=5)
    found = outcomes("apply", str(path), "--prune", "--stop")
    assert [one["text"] for one in found] == ["is online on n1", "is offline"]
    run("rollback", "--stop", "--wait")


def test_the_files_bring_everything_back() -> None:
    run("apply", str(WEB), "--wait")
    run("drift", str(WEB))
