"""The agent's own child processes find the source, whatever the agent's environment is."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from reconciler import children


def test_the_options_come_before_the_module() -> None:
    assert children.command("a.b", "x") == [sys.executable, "-S", "-m", "a.b", "x"]
    assert children.command("a", safe_path=True) == [sys.executable, "-S", "-P", "-m", "a"]
    assert children.command("a", site=True) == [sys.executable, "-m", "a"]


def test_only_the_search_path_is_inherited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/own")
    assert children.environment() == {"PATH": "/own", "PYTHONPATH": children.SOURCE_ROOT}
    assert children.environment(os.defpath)["PATH"] == os.defpath


def test_a_child_without_site_packages_finds_the_source(tmp_path: Path) -> None:
    command = children.command("reconciler.pulse", "--help", safe_path=True)
    printed = subprocess.check_output(command, env=children.environment(), cwd=tmp_path, timeout=60)
    assert b"--socket" in printed
