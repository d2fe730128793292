"""The release check on a small repository whose stages are targets of its Makefile."""

import json
import shlex
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.release import check, page, results
from tests.release.clone import Refused, git
from tests.release.stages import STAGES, Stage

ROOT = Path(__file__).parents[2]
MAKEFILE = """\
setup:
good:
\t@echo x >>../runs; echo 'SKIPPED [2] tests/a.py:3: needs /dev/some/kvm'; echo '3 passed | $(ARGS)'
moody:
\t@test -e ../mood || { touch ../mood; echo '1 failed'; exit 1; }
broken:
\t@printf 'FAILED tests/a.py::test_%s - assert 0\\n' 'b[1]' 'b[2]' c; echo '3 failed'; exit 1
measure:
\t@echo 7 >docs/evidence/figures.md
seeded:
\t@echo $(ARGS) >>../seeds; test -e fix.py
nothing:
\t@echo '4 skipped in 0.1s'
hang:
\t@sleep 600
"""
GOOD, MOODY, MEASURE = (
    Stage(name, "It works.", f"make {name}") for name in ("good", "moody", "measure")
)


class Project:
    def __init__(self, directory):
        self.source, self.work = directory / "source", directory / "work"
        (self.source / "docs/evidence").mkdir(parents=True)
        git(self.source, "init")
        self.commit("Makefile", MAKEFILE)

    def commit(self, name, text):
        (self.source / name).write_text(text)
        git(self.source, "add", "-A")
        git(
            self.source, "-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-m", name
        )

    def check(self, *stages):
        check.run(self.source, self.work, stages, check.open_stages(self.source, stages))
        return (self.source / check.PAGE).read_text()

    @property
    def runs(self):
        return (self.work / "runs").read_text().count("x")


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_a_stage_runs_once_for_each_state_of_the_code(project, monkeypatch):
    monkeypatch.setenv("MAKEFLAGS", "ARGS=--list")
    assert "passed: 3 passed \\| |" in project.check(GOOD)
    project.commit("docs/evidence/more.md", "evidence is no code")
    assert "All 1 stages have passed on the code of" in project.check(GOOD)
    assert project.runs == 1
    project.commit("fix.py", "")
    project.check(GOOD)
    assert project.runs == 2


def test_the_page_says_what_was_skipped_without_the_machine_s_paths(project):
    assert "| good | 2 | needs …/kvm |" in project.check(GOOD)


def test_a_failed_stage_names_its_failed_tests(project):
    project.check(Stage("broken", "It works.", "make broken"))
    (attempt,) = results.read(project.source / check.RECORD)
    assert attempt.summary == "3 failed; tests/a.py::test_b; tests/a.py::test_c"


def test_a_failure_stands_until_the_code_changes(project):
    shown = project.check(MOODY, GOOD)
    assert "**failed**: 1 failed" in shown
    assert "1 of 2 stages have passed" in shown
    assert "**passed only when repeated**" in project.check(MOODY, GOOD)
    assert check.open_stages(project.source, [MOODY, GOOD]) == [MOODY]
    project.commit("fix.py", "")
    project.check(MOODY)
    attempts = results.read(project.source / check.RECORD)
    assert "All 2 stages have passed, but not on the same code" in page.render(
        [MOODY, GOOD], attempts
    )


def test_evidence_that_a_stage_writes_reaches_the_checkout(project):
    project.check(MEASURE)
    assert (project.source / "docs/evidence/figures.md").read_text() == "7\n"


def test_a_stage_that_hangs_is_stopped_and_fails(project):
    assert "**failed**: stopped after" in project.check(
        Stage("hang", "It ends.", "make hang", 1e-4)
    )


def test_a_seed_that_has_failed_is_repeated_after_the_fix(project):
    stage = Stage("seeded", "It works.", "make seeded ARGS={seed}")
    project.check(stage)
    for name in ("fix.py", "later.py"):
        project.commit(name, "")
        project.check(stage)
    failed, repeated, new = (project.work / "seeds").read_text().split()
    assert failed == repeated != new


def test_a_stage_that_skips_every_test_fails(project):
    assert "**failed**: 4 skipped" in project.check(Stage("nothing", "It works.", "make nothing"))


def test_an_edited_clone_is_refused(project):
    project.check(MOODY)
    (next(project.work.glob("*/Makefile"))).write_text("setup:\nmoody:\n")
    with pytest.raises(Refused, match="Makefile is not committed"):
        project.check(MOODY)


def test_uncommitted_code_is_refused(project):
    (project.source / "fix.py").write_text("")
    with pytest.raises(Refused, match=r"fix\.py is not committed"):
        project.check(GOOD)


@pytest.mark.parametrize("stage", STAGES, ids=lambda stage: stage.name)
def test_each_stage_names_what_exists(stage):
    program, *words = shlex.split(stage.command_at(0))
    if program == "make":
        assert f"\n{words[0]}:" in (ROOT / "Makefile").read_text()
    else:
        assert find_spec(words[1]) if words else (ROOT / program).exists()
    paths = (one for word in words for one in word.split() if one.startswith("tests/"))
    assert [path for path in paths if not (ROOT / path).exists()] == []


@pytest.mark.parametrize("stage", [one for one in STAGES if "make simulate " in one.command])
def test_a_seeds_stage_skips_its_finished_seeds(stage, tmp_path):
    options = shlex.split(stage.command_at(0))[-1].removeprefix("ARGS=").split()
    file = tmp_path / options[-1]
    file.parent.mkdir()
    done = {"seed": 0, "violation": None, "commit": "abc", "roles": "--roles" in options}
    file.write_text("".join(json.dumps(done | {"servers": n}) + "\n" for n in (2, 3, 5)))
    command = [sys.executable, "-m", "tests.simulation", "--seeds", "0:1", *options[:-1], file]
    output = subprocess.check_output(command, cwd=ROOT, text=True, timeout=300)
    assert output.endswith("1 in an earlier run; 0 of 1 failed\n")


def test_the_roles_stages_together_run_each_of_2000_seeds_once():
    commands = [stage.command_at(6000) for stage in STAGES if "--roles" in stage.command]
    bounds = [command.split()[2].removeprefix("SEEDS=").split(":") for command in commands]
    seeds = [seed for first, end in bounds for seed in range(int(first), int(end))]
    assert seeds == list(range(6000, 8000))
