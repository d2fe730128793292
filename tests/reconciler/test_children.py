"""The agent's own child processes find the source, whatever the agent's environment is."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from reconciler import children


def test_the_options_come_before_the_module() -> None:
    assert children.command("a.b", "x") == [sys.executable, "-S", "-P", "-m", "a.b", "x"]
    assert children.command("a", site=True) == [sys.executable, "-P", "-m", "a"]


def test_only_the_search_path_is_inherited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/own")
    assert children.environment() == {"PATH": "/own", "PYTHONPATH": children.SOURCE_ROOT}
    assert children.environment(os.defpath)["PATH"] == os.defpath


@pytest.mark.parametrize("site", [False, True])
def test_a_child_imports_the_source_and_not_the_current_directory(
    tmp_path: Path, site: bool
) -> None:
    (tmp_path / "reconciler.py").write_text("raise SystemExit('the wrong module')")
    command = children.command("reconciler.pulse", "--help", site=site)
    printed = subprocess.check_output(command, env=children.environment(), cwd=tmp_path, timeout=60)
    assert b"--socket" in printed
