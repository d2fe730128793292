"""Fixtures for the tests of BMCs."""

import pytest

from reconciler.fences import _bmc
from reconciler.fences._attempt import Attempt


@pytest.fixture
def short_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    """For simulated BMCs that count requests, not seconds."""
    monkeypatch.setattr(_bmc, "_RESEND_S", 0.01)
    pause = Attempt.pause
    monkeypatch.setattr(Attempt, "pause", lambda attempt, seconds: pause(attempt, seconds / 100))
