"""Confirms to the heartbeat daemon which groups this server still owns; see `pulse.contact`.

Nothing is written. The store only verifies that this server's cached ownership records are still
current.
"""

import asyncio

from reconciler.decide.local.confirmation import Claim, claims, confirm_within
from reconciler.loops.act import until_next_look
from reconciler.loops.state import AgentState
from reconciler.ports.store import StoreError, Transaction, Unchanged

ANSWER_S = 0.5
AGAIN_S = 0.1
POLL_S = 1.0


class ConfirmLoop:
    """Checks in the store that this server still owns its groups, for the heartbeat daemon."""

    def __init__(self, state: AgentState) -> None:
        self._state = state
        self._wake = state.new_wake()

    async def run(self) -> None:
        """Confirm this server's ownerships whenever the heartbeat daemon asks. Never returns.

        The check is repeated for as long as the daemon asks, because a server whose heartbeats
        reach no other server may lose its groups at any moment.
        """
        state = self._state
        while True:
            self._wake.clear()
            if not state.peers.view().asks:
                await until_next_look(state, self._wake, POLL_S)
                continue
            snapshot = state.snapshot()
            found = claims(snapshot, state.keys) if snapshot is not None else ()
            await asyncio.gather(*(self._ask(claim) for claim in found))
            pause = confirm_within(snapshot.specs.timing) / 3 if snapshot is not None else AGAIN_S
            await state.clock.sleep(pause)

    async def _ask(self, claim: Claim) -> None:
        state, sent_at = self._state, self._state.clock.now()
        compares = tuple(Unchanged(key, revision) for key, revision in claim.depends)
        try:
            result = await state.store.commit(Transaction(compares, ()), timeout_s=ANSWER_S)
        except StoreError:
            return  # the session loop reports that the store is unreachable
        if result.succeeded:
            state.peers.confirm(claim.groups, sent_at)
            return
        # The store's records are newer than our copy: base the next claim on them.
        for key, item in result.found.items():
            state.cache.put(key, item, result.revision)
        state.wake()
