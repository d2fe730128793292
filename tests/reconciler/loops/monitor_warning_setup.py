"""Setup that `test_monitor_warning.py` shares with other tests."""

from types import SimpleNamespace
from typing import Any

from reconciler.decide.records import MonitorStatus
from tests.reconciler.loops.peers import StillPeers
from tests.support.resources.places import RealClock, Recorder


class State:
    def __init__(self) -> None:
        self.me, self.clock, self.events = "n1", RealClock(), Recorder()
        self.specs = SimpleNamespace(revision=1)
        self.monitors: dict[str, MonitorStatus] = {}
        self.peers = StillPeers()

    def snapshot(self) -> Any:
        return SimpleNamespace(ownerships={})

    def stalls(self) -> int:
        return 0

    def next_look(self, period_s: float) -> float:
        return period_s

    def wake(self) -> None: ...
