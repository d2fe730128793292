"""Provides monitors of type `external` with the failures that other systems have reported."""

import asyncio
from collections import defaultdict

from reconciler.decide.local.posts import posted_failure
from reconciler.loops.state import AgentState
from reconciler.ports.probes import Sample


class Posts:
    """Reads the failures reported by external systems from the agent's cache of the store."""

    def __init__(self, state: AgentState) -> None:
        self._state = state
        self._wakes = defaultdict[str, asyncio.Event](state.new_wake)

    def sample(self, monitor: str) -> Sample:
        """Return the state that was posted for an `external` monitor, as a probe result.

        The result wakes the monitor when the posted state changes.
        """
        failure, wake = posted_failure(self._state.snapshot(), monitor), self._wakes[monitor]

        async def changed() -> None:
            while posted_failure(self._state.snapshot(), monitor) == failure:
                wake.clear()
                await wake.wait()

        if failure is None:
            return Sample(True, "no external monitor has reported a failure", changed=changed)
        return Sample(False, f"{failure.message} (posted by {failure.who})", changed=changed)
