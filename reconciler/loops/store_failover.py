"""Tells the etcd client which members to avoid, because their servers' heartbeats stopped.

It is a separate loop, because the coordination loop is blocked on the store at that moment.
"""

from reconciler.decide.fencing.store_failover import is_gone, suspected
from reconciler.loops.state import AgentState
from reconciler.ports.store_failover import StoreFailover


class StoreFailoverLoop:
    """Makes the etcd client avoid the member of a server whose heartbeats are missing."""

    def __init__(self, state: AgentState, store: StoreFailover) -> None:
        self._state, self._store = state, store
        self._gone: dict[str, bool] = {}  # by suspected server

    def notice(self) -> None:
        """Pass the latest heartbeat state to the etcd client, before other loops are woken."""
        snapshot = self._state.snapshot()
        if snapshot is None:
            return
        before, self._gone = self._gone, {s: is_gone(snapshot, s) for s in suspected(snapshot)}
        for server, gone in self._gone.items():
            if gone != before.get(server):
                addresses = tuple(snapshot.specs.servers[server].spec.addresses.values())
                (self._store.leave if gone else self._store.avoid)(addresses)
