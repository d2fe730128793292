"""Tells the store's client of servers that fall silent.

It is a loop of its own, because the one that decides is waiting for the store just then.
"""

from reconciler.decide.fencing.store_failover import is_gone, suspected
from reconciler.loops.state import AgentState
from reconciler.ports.store_failover import StoreFailover


class StoreFailoverLoop:
    """Acts once for each suspicion."""

    def __init__(self, state: AgentState, store: StoreFailover) -> None:
        self._state, self._store = state, store
        self._gone: dict[str, bool] = {}  # by suspected server

    def notice(self) -> None:
        """Follow the pulse's view. Call this before the loops that write learn of its change."""
        snapshot = self._state.snapshot()
        if snapshot is None:
            return
        before, self._gone = self._gone, {s: is_gone(snapshot, s) for s in suspected(snapshot)}
        for server, gone in self._gone.items():
            if gone != before.get(server):
                addresses = tuple(snapshot.specs.servers[server].spec.addresses.values())
                (self._store.leave if gone else self._store.avoid)(addresses)
