"""Tracks whether the heartbeat daemon has frozen a group's processes; see `pulse.freezing`.

See `pulse.freezing`.
"""

from reconciler.decide.local.rights import frozen_with
from reconciler.loops.resource_slot import ResourceSlot
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Observation

POLL_S = 0.05
END_S = 2.0


class GroupFreeze:
    """Tells whether a group's processes are frozen because this server is isolated."""

    def __init__(self, group: str, state: AgentState) -> None:
        self._group, self._state = group, state

    @property
    def is_on(self) -> bool:
        """Whether the group is frozen."""
        return not self._state.peers.view().frozen.isdisjoint(self._names)

    @property
    def _names(self) -> tuple[str, ...]:
        return frozen_with(self._state.specs, self._group)

    @property
    def thawed_at(self) -> float:
        """The time at which the group's frozen processes were last resumed."""
        thawed = self._state.peers.view().thawed_at
        return max(thawed.get(name, float("-inf")) for name in self._names)

    async def until_thawed(self) -> None:
        while self.is_on:
            await self._state.clock.sleep(POLL_S)

    async def look_at(self, slot: ResourceSlot) -> Observation:
        """Wait until the group is not frozen, then return the resource's observed state.

        The health of a frozen program cannot be judged.
        """
        while True:
            await self.until_thawed()
            began, stalls = self._state.clock.now(), self._state.stalls()
            observation = await slot.observe()
            frozen = any(self._state.peers.view().was_frozen(began, name) for name in self._names)
            if not frozen and self._state.stalls() == stalls:
                return observation
            # The next check must begin after the thaw; an immediate one would be discarded
            # repeatedly.
            await self._state.clock.sleep(POLL_S)

    async def end(self) -> None:
        """Kill the frozen programs before a stop.

        A frozen program cannot stop gracefully, and must not be thawed to do so.
        """
        until = self._state.clock.now() + END_S
        while self.is_on and self._state.clock.now() < until:
            self._state.peers.end_frozen(self._names)
            await self._state.clock.sleep(POLL_S)
