"""Fence timeouts that run out only while the device pauses between requests.

Requests take no time on these clocks, so a slow machine cannot change which error is reported.
"""

import asyncio
import time
from types import SimpleNamespace

from reconciler.fences import _attempt, agent

REQUEST_TIMEOUT_S = 60.0


def for_bmcs(monkeypatch):
    class Attempt(_attempt.Attempt):
        def __init__(self, deadline):
            super().__init__(deadline)
            self._left = max(1.0, deadline - time.monotonic())

        def remaining(self):
            return REQUEST_TIMEOUT_S if self._left > 0 else 0.0

        def pause(self, seconds):
            self._left -= seconds

    monkeypatch.setattr(_attempt, "Attempt", Attempt)
    monkeypatch.setattr(_attempt, "_LAST_WORDS_S", REQUEST_TIMEOUT_S)


def for_agents(monkeypatch):
    """Each pause uses up `REQUEST_TIMEOUT_S` of the level's timeout."""
    now = time.monotonic()

    async def sleep(_):
        nonlocal now
        now += REQUEST_TIMEOUT_S

    monkeypatch.setattr(agent, "time", SimpleNamespace(monotonic=lambda: now))
    monkeypatch.setattr(agent, "asyncio", SimpleNamespace(**{**vars(asyncio), "sleep": sleep}))
