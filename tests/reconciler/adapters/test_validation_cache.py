"""A successful `validate-all` is cached for long, but a repair must be noticed at the next poll."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from reconciler.adapters.linux import resource_agents
from reconciler.loops.readiness import POLL_INTERVAL_S
from reconciler.ports.probes import Sample
from reconciler.ports.resource_agents import AgentCall

CALL = AgentCall("heartbeat:pgsqlms", "validate-all", "db", 20.0)


@pytest.mark.parametrize(("first", "after_a_poll"), [(0, 0), (2, 7), (None, 7)])
async def test_only_a_success_outlasts_the_next_poll(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, first: int | None, after_a_poll: int
) -> None:
    codes, clock = [first, 7], SimpleNamespace(monotonic=lambda: 0.0)

    async def run(_: AgentCall) -> Sample:
        code = codes.pop(0)
        return Sample(code == 0, "", "", code)

    agents = resource_agents.LinuxResourceAgents(None, None, None, tmp_path)
    monkeypatch.setattr(agents, "run", run)
    monkeypatch.setattr(resource_agents, "time", clock)
    assert [(await agents.look(CALL)).exit_code for _ in range(2)] == [first, first]
    clock.monotonic = lambda: POLL_INTERVAL_S
    assert (await agents.look(CALL)).exit_code == after_a_poll
