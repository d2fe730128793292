"""A command whose launch or cleanup hangs has timed out, and keeps its output.

Each probe runs in a new process, because it forks. The faults replace a step of its supervisor.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = """
import asyncio, json, os, time
from reconciler.probe import command, service
from reconciler.runner import launch

def reports_late(verdict):
    def run(settings, deadline, watched, place):
        os.read(watched, 1)  # ends when the probe has timed out
        return verdict, b"waiting for a lock"
    command._run = run

command.KILL_LIMIT_S = 120.0
{fault}
print(json.dumps(asyncio.run(service.run("command", dict(command=["true"]), {timeout_s}))))
"""


def answer_with(fault, timeout_s):
    program = [sys.executable, "-c", PROGRAM.format(fault=fault, timeout_s=timeout_s)]
    output = subprocess.check_output(program, cwd=Path(__file__).parents[3], timeout=300)
    return json.loads(output)


def timed_out(fault, timeout_s=0.1):
    answer = answer_with(fault, timeout_s)
    assert (answer["healthy"], answer["result"], answer.get("code")) == (False, "timeout", None)
    return answer


@pytest.mark.parametrize(
    ("verdict", "reason"), [("timeout 0", "were killed"), ("exited 0", "no answer within")]
)
def test_a_late_report_keeps_its_output_but_is_no_success(verdict, reason):
    answer = timed_out(f"reports_late({verdict!r})")
    assert answer["output"] == "waiting for a lock"
    assert reason in answer["reason"]


def test_a_late_refusal_is_not_unknown():
    assert "no answer within" in timed_out("reports_late('refused no such user')")["reason"]


def test_a_launch_that_hangs_is_not_unknown():
    answer = timed_out("launch._become = lambda *_: time.sleep(600)", timeout_s=1.0)
    assert "did not finish within 1 s" in answer["reason"]


def test_a_launch_has_the_whole_timeout():
    fault = """
def refuse(*_, timeout_s, **__):
    raise launch.LaunchError(timeout_s)
launch.launch = refuse
"""
    assert 3000 < float(answer_with(fault, 3600)["reason"]) < 3600


def test_a_launch_that_hangs_is_killed_when_the_probe_stops_waiting():
    fault = """
launch._become = lambda *_: time.sleep(200)
fork = command._fork_holder
command._fork_holder = lambda settings, _: fork(settings, 3600)
"""
    assert "all its processes were killed" in timed_out(fault)["reason"]


def test_a_supervisor_that_never_reports():
    fault = "command.KILL_LIMIT_S = 0; command._hold = lambda *_: time.sleep(600)"
    assert "no answer within" in timed_out(fault)["reason"]


def test_a_process_that_survives_is_not_reported_as_killed():
    fault = """
reports_late("timeout 0")
kill_all = command._kill_all
def leave_one(place):
    kill_all(place)
    command._has_children = lambda: True
command._kill_all = leave_one
"""
    assert "a process survived SIGKILL" in timed_out(fault)["reason"]
