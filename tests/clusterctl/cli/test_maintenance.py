"""What the commands of maintenance refuse, forecast and show, on records in memory."""

import json
import shlex
from datetime import datetime

import pytest

from clusterctl.cli.maintenance_options import seconds_until
from reconciler.decide.records import Release, Session
from reconciler.decide.records.jobs import JobRecord, JobRun, RunOutcome
from reconciler.decide.records.maintenance import (
    CLUSTER,
    FEATURE,
    Pause,
    Procedure,
    ProcedureKind,
    ProcedureState,
)
from tests.support.cli.fixtures import KEYS, SPECS, WALL, FakeCluster


@pytest.fixture
def current(cluster: FakeCluster) -> FakeCluster:
    """With agents of this version."""
    for key, value in cluster.online().records(KEYS.session("")).items():
        cluster.put(key, Session.from_bytes(value).model_copy(update={"features": (FEATURE,)}))
    return cluster


@pytest.fixture
def paused(current: FakeCluster) -> FakeCluster:
    """The same during a pause, which all servers confirm at once."""
    pause = Pause(target=CLUSTER, until_wall=WALL + 60, who="ann", why="libc\x1b[2J", revision=1)
    current.put(KEYS.pause(CLUSTER), pause)
    current.monkeypatch.setattr("clusterctl.actions.maintenance.pauses.unconfirmed", lambda *_: [])
    return current


def test_bad_input_stores_nothing(current: FakeCluster) -> None:
    before = current.records(KEYS.root)
    for line, said in {
        "pause group/wbe": "web",
        "resume group/wbe": "web",
        "pause server/n1": "next: clusterctl drain n1",
        "pause --for 0": "between 1 second and 30 days",
        "drain n1 --until 25:00": "hour",
        "drain n1 --until 2001-01-01": "from now",
        "drain n1 --until soon": "soon",
        "server reboot n9": "there is no server/n9",
        "update run --command 'apt-get update&&apt-get upgrade'": "write: sh -c",
        "update run --command 'A=1 upgrade'": "write: sh -c",
        "update run --command ''": "empty",
        'update run --command "sh -c \'x"': "quotation",
    }.items():
        result = current.run(*shlex.split(line))
        assert (result.code, said in result.err) == (2, True), (line, result.err)
    assert current.records(KEYS.root) == before


def test_older_agents_are_not_asked_for_what_they_would_pass_over(cluster: FakeCluster) -> None:
    cluster.online()
    job = cluster.file("job.yaml", SPECS.replace("application", "job, schedule: daily"))
    lines = ("pause", "drain n1 --until 1h", "update run --command true", "cluster shutdown")
    for key, value in cluster.records(KEYS.session("")).items():
        cluster.put(key, Session.from_bytes(value).model_copy(update={"vocabulary": ""}))
    for line in (*lines, f"apply -f {job}"):
        result = cluster.run(*line.split())
        assert (result.code, "n1, n2, n3 is too old" in result.err) == (5, True), line


def test_a_time_of_day_is_the_next_one() -> None:
    noon = datetime.fromisoformat("2026-01-10 12:00").timestamp()
    assert [seconds_until(text, noon) / 3600 for text in ("18:00", "6:00", "2h")] == [6, 18, 2]


def test_a_shutdown_wants_the_name_and_no_other_procedure(current: FakeCluster) -> None:
    result = current.run("cluster", "shutdown")
    assert (result.code, result.out) == (5, "plan: stop web\nplan: power off n1, n2, n3\n")
    assert not current.records(KEYS.procedure(""))
    halted = Procedure(id="1", kind=ProcedureKind.UPDATE, servers=(), state=ProcedureState.HALTED)
    current.put(KEYS.procedure(CLUSTER), halted)
    result = current.run("cluster", "shutdown", "--yes-i-mean", "demo")
    assert (result.code, "clusterctl update cancel" in result.err) == (4, True)


def test_ctrl_c_ends_only_the_watching(current: FakeCluster) -> None:
    current.run("cluster", "shutdown", "--yes-i-mean", "demo", "--no-wait")
    running = Procedure.from_bytes(current.records(KEYS.procedure(""))[KEYS.procedure(CLUSTER)])
    current.put(KEYS.procedure(CLUSTER), running.model_copy(update={"reason": "something"}))
    result = current.run_until_interrupted("cluster", "shutdown", "--resume", lines=1)
    assert (result.code, "continues in the background" in result.err) == (130, True)


def test_every_view_shows_a_pause(paused: FakeCluster) -> None:
    views = (
        "status",
        "get groups",
        "get resources",
        "describe group/web",
        "why group/web",
        "doctor",
    )
    for line in views:
        out = paused.run(*line.split()).out
        assert ("pause" in out, "\x1b" in out) == (True, False), line
    assert json.loads(paused.run("status", "-o", "json").out)["pauses"][0]["who"] == "ann"


def test_resume_names_specs_that_have_changed(paused: FakeCluster) -> None:
    assert paused.run("resume", "--dry-run").code == 0
    path = paused.file("specs.yaml", SPECS.replace("http.server", "other"))
    assert "after the pause, web-server restarts" in paused.run("plan", "-f", path).out
    assert paused.run("apply", "-f", path).code == 0
    result = paused.run("resume")
    assert (result.code, "web-server restarts on n1" in result.out) == (5, True), result


def test_resume_names_the_fence_and_the_start(paused: FakeCluster) -> None:
    for key in (KEYS.session("n1"), KEYS.server_status("n2"), KEYS.server_status("n3")):
        paused.remove(key)
    assert "server/n1: is fenced" in paused.run("resume", "--dry-run").out
    paused.put(KEYS.release("web"), Release(group="web", epoch=3, server="n1", boot_id="boot-n1"))
    result = paused.run("resume", "--dry-run", "-o", "json")
    assert (result.code, json.loads(result.out)["actions"]) == (1, ["group/web: starts on n2"])


def test_a_run_of_an_earlier_owner_is_not_shown_as_running(current: FakeCluster) -> None:
    run = JobRun(tick_wall=WALL, server="n2", epoch=2, started_wall=WALL)
    job = JobRecord(resource="dump", group="web", schedule="daily", through_wall=WALL, last=run)
    current.put(KEYS.job("dump"), job)
    shown = json.loads(current.run("status", "-o", "json").out)
    assert shown["jobs"][0]["lastRun"]["outcome"] == RunOutcome.INTERRUPTED
    assert "resource/dump" in [item["object"] for item in shown["attention"]]


def test_a_job_whose_ticks_a_wrong_clock_used_up_says_so(current: FakeCluster) -> None:
    job = JobRecord(resource="dump", group="web", schedule="daily", through_wall=WALL + 10**8)
    current.put(KEYS.job("dump"), job)
    assert "to reset the schedule, rename the job" in current.run("status").out
