"""Tells the mirror engines when the server of a mirror's other side is lost.

A write that is waiting for the lost server then need not wait for a network timeout. A stall within
the tolerance is not reported, so that the mirror keeps both copies.

This is only a hint. No write is acknowledged by one side alone before the store's record allows it,
and a side that is alive connects again and gets what it missed.
"""

import asyncio
from contextlib import suppress

from reconciler.decide.mirrors.eligibility import side_of
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.lost_servers import losses
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import Mirrors

REASON = "the other side's server has stopped sending heartbeats"


class MirrorPeerLoss:
    """Watches the heartbeats for lost mirror peers. `mirrors` are the engines of this server."""

    def __init__(self, state: AgentState, mirrors: Mirrors) -> None:
        self._state, self._mirrors = state, mirrors

    async def run(self) -> None:
        """Close the mirror connections to each lost server, once per loss. Never returns."""
        async for snapshot, lost, new in losses(self._state):
            names = mirrors_without(snapshot, lost, new)
            await asyncio.gather(*(self._cut(name) for name in names))

    async def _cut(self, name: str) -> None:
        # An engine that refuses or ends will notice through its own network.
        with suppress(HostError):
            await self._mirrors.ask(name, {"do": "cut", "reason": REASON})


def mirrors_without(snapshot: Snapshot, silent: frozenset[str], new: frozenset[str]) -> list[str]:
    """Return this server's mirrors for which all servers of the other side are now silent.

    Only mirrors with a server in `new`, the servers that have just become silent, are returned.
    """
    found = []
    for name, resource in sorted(snapshot.specs.resources.items()):
        mine = side_of(snapshot, resource, snapshot.me)
        if mine is None:
            continue
        others = {
            server
            for server in snapshot.specs.servers_of(resource.spec.group)
            if side_of(snapshot, resource, server) not in (mine, None)
        }
        if others & new and others <= silent:
            found.append(name)
    return found
