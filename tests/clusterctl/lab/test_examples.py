"""The examples are found from any directory."""

from pathlib import Path

import pytest

from clusterctl.app import run
from clusterctl.lab.examples import EXAMPLES, point_to_examples


def test_an_example_that_is_not_here_is_pointed_to(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    assert run(["apply", "-f", "examples/01-web"]) == 2
    told = capsys.readouterr().err
    assert "there is no examples/01-web in this directory" in told
    assert f"next: clusterctl apply -f {EXAMPLES}/01-web" in told


def test_other_paths_are_left_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    point_to_examples(("examples/01-web", "examples/none", "-", "x/01-web"))
    monkeypatch.chdir(tmp_path)
    point_to_examples(("examples/none", "01-web"))
