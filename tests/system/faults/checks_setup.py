"""Setup that `test_checks.py` shares with other tests."""

from typing import Any

from tests.support.faults.history import Line


def life(server: str, epoch: int, began: float, ended: float, *, clean: bool = False) -> list[Line]:
    """A witness that beats once a second."""
    beats = [Line(t, t, server, epoch, "beat") for t in range(int(began) + 1, int(ended) + 1)]
    end = [Line(ended, ended, server, epoch, "down")] if clean else []
    return [Line(began, began, server, epoch, "up"), *beats, *end]


def said(t: float, event: str, *, group: str = "", server: str = "", **more: Any) -> Line:
    """A line that no witness wrote."""
    return Line(t, t, server, 0, event, group, 0, more)
