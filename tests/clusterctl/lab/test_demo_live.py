"""The table of a demo stays below the printed lines, and only a terminal gets it."""

import pytest

from clusterctl.lab.demo.live import _no_more, _Screen
from clusterctl.text.style import Style


def test_a_line_replaces_the_table_and_the_table_follows(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LINES", "24")
    screen = _Screen(True, Style(), _no_more, lambda: "7 rows")
    table = "\x1b[J\x1b[?7l\n7 rows\n\x1b[?7h"
    screen.draw()
    screen.draw()
    assert capsys.readouterr().out == table
    screen.print("a change")
    printed = capsys.readouterr().out
    assert printed.startswith("\x1b[2F\x1b[J")
    assert printed.endswith(f"a change\n{table}")


def test_a_pipe_gets_only_the_lines(capsys: pytest.CaptureFixture[str]) -> None:
    screen = _Screen(False, Style(), _no_more, lambda: "7 rows")
    screen.draw()
    screen.print("a change")
    assert capsys.readouterr().out == "a change\n"
