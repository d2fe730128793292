"""A stall of the server takes nothing from the time that a workload has to stop."""

import signal
from types import SimpleNamespace

import pytest

from reconciler.runner import holder


@pytest.mark.parametrize(("stall_s", "deadline"), [(0.0, 20.0), (30.0, 50.0), (500.0, 140.0)])
def test_the_kill_waits_as_much_longer(
    monkeypatch: pytest.MonkeyPatch, stall_s: float, deadline: float
) -> None:
    held, clock = object.__new__(holder.Holder), [15.0]
    held.stop = holder.Stop([], signal.SIGTERM, patience=10.0, deadline=20.0, must_succeed=False)
    held.wake, held.output, held.clients, held.finished = 0, (1, 2), [], False
    held.listener = SimpleNamespace(fileno=lambda: 3)

    def poll(pause_ms: float) -> list[object]:
        clock[0] += pause_ms / 1000 + stall_s
        held.finished = True
        return []

    poller = SimpleNamespace(register=lambda *_: None, unregister=lambda _: None, poll=poll)
    monkeypatch.setattr(holder, "select", SimpleNamespace(poll=lambda: poller, POLLIN=1))
    monkeypatch.setattr(holder, "time", SimpleNamespace(monotonic=lambda: clock[0]))
    held._reap = held._advance = lambda: None
    held.run()
    assert held.stop.deadline == pytest.approx(deadline)
