"""Each benchmark starts, and the page judges what it measured."""

import json
import shutil
from pathlib import Path

import pytest

from tests.benchmarks import growth, page, report
from tests.benchmarks.__main__ import ALL, main
from tests.integration.lab_under_test import missing


def runs_of(values: dict[str, float]) -> list[report.Run]:
    return [{"benchmark": name, "profile": "default", "value": v} for name, v in values.items()]


def test_goals_are_judged_beside_what_the_same_run_measured() -> None:
    crashes = {"crash": 359, "crash-head": 541}
    runs = runs_of({**crashes, "keepalived": 300, "own-start": 20, "kill": 61, "move": 80})
    assert report.missed(runs) == ["crash-head", "kill"]
    assert report.missed(runs_of(crashes)) == []
    assert "- `kill`: " in page.text(runs, "--page", 0, 1.0, 0.1)


def test_the_benchmark_of_decisions_runs() -> None:
    names = {run["benchmark"] for run in growth.measure(1, servers=4, groups=8)}
    assert names == {name for name in page.MEANINGS if name.startswith("decide")}


@pytest.mark.long
@pytest.mark.integration
@pytest.mark.timeout(900)
@pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made")
@pytest.mark.parametrize("name", ALL)
def test_each_benchmark_runs_once(name: str, tmp_path: Path) -> None:
    program = {"peers": "keepalived", "mirror": "fio"}.get(name)
    if program and shutil.which(program) is None:
        pytest.skip(f"{program} is not installed")
    path = tmp_path / "runs.json"
    assert main([name, "--runs=1", "--seconds=1", "--profile=default", f"--json={path}"]) == 0
    assert {run["benchmark"] for run in json.loads(path.read_text())["runs"]} > {"own-start"}
