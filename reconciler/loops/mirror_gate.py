"""Lets the mirrors of a pair connect only while both servers are known to have one history.

An existing connection is left alone: it ends before the secondary can get a history of its own.

The loop also tells the engines which mirrors have a primary, so that none copies from a secondary.
"""

from reconciler.decide.mirrors.eligibility import has_primary
from reconciler.decide.servers.spare_vote import keeps_mirrors_apart
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import MirrorKeys

RETRY_S = 1.0


class MirrorGateLoop:
    """Tells the engines of each change. In a cluster that is no pair, the gate stays open."""

    def __init__(self, state: AgentState, mirrors: MirrorKeys) -> None:
        self._state, self._mirrors = state, mirrors
        self._wake = state.new_wake()
        self._applied: bool | None = None
        mirrors.use_gate(lambda: self._wanted() is not False)
        mirrors.use_primaries(self._has_primary)

    async def run(self) -> None:
        while True:
            self._wake.clear()
            if await self.step():
                await self._wake.wait()
            else:
                await self._state.clock.sleep(RETRY_S)

    async def step(self) -> bool:
        """Bring the keys of running engines up to date, and return whether that succeeded."""
        wanted = self._wanted()
        if wanted is None or wanted == self._applied:
            return True
        self._applied = None
        try:
            await self._mirrors.renew_keys()
        except HostError as error:
            self._state.events.emit("pair_step_failed", step="RenewMirrorKeys", error=str(error))
            return False
        self._applied = wanted
        return True

    def _has_primary(self, name: str) -> bool:
        snapshot = self._state.snapshot()
        return snapshot is not None and has_primary(snapshot, name)

    def _wanted(self) -> bool | None:
        """Return whether the gate must be closed; None if only the unread store could tell."""
        standing = self._state.pair_standing
        if standing.fork or standing.compared or standing.keeps:
            return not standing.allows_copies
        snapshot = self._state.snapshot()
        return None if snapshot is None else keeps_mirrors_apart(snapshot)
