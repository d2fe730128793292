"""Timeouts that expire when the test says so, however long the steps before that take."""

import asyncio
from types import ModuleType, SimpleNamespace

import pytest


class ManualTimeouts:
    """Replaces the timeouts in one module. `delays` are the ones that it asked for."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, module: ModuleType) -> None:
        self.delays: list[float] = []
        self._latest = asyncio.timeout(None)
        replaced = SimpleNamespace(**{**vars(asyncio), "timeout": self._timeout})
        monkeypatch.setattr(module, "asyncio", replaced)
        monkeypatch.setattr(module, "awake_timeout", self._timeout, raising=False)

    def _timeout(self, delay: float) -> asyncio.Timeout:
        self.delays.append(delay)
        self._latest = asyncio.timeout(None)
        return self._latest

    def expire_latest(self) -> None:
        self._latest.reschedule(asyncio.get_running_loop().time())
