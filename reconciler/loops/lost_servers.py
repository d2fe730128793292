"""Reports a server as lost once it is being fenced, or was silent beyond `stallTolerance`."""

from collections.abc import AsyncIterator

from reconciler.decide.servers.patience import lost_at
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.act import wait_for
from reconciler.loops.state import AgentState


async def losses(
    state: AgentState,
) -> AsyncIterator[tuple[Snapshot, frozenset[str], frozenset[str]]]:
    """Yield (snapshot, all lost servers, newly lost servers) each time that a server is lost."""
    wake, before, due = state.new_wake(), frozenset[str](), None
    while True:
        if due is None:
            await wake.wait()
        else:
            await wait_for(state, wake, max(0.0, due - state.clock.now()))
        wake.clear()
        view, due = state.peers.view(), None
        if view.paused or not view.pulse_alive:
            continue  # the heartbeat daemon itself cannot hear anybody
        silent = frozenset(name for name, peer in view.peers.items() if peer.silent)
        before &= silent
        snapshot = state.snapshot() if silent - before else None
        if snapshot is None:
            continue
        times = {name: lost_at(snapshot, name) for name in sorted(silent - before)}
        new = frozenset(name for name, at in times.items() if at <= snapshot.now)
        due = min((at + 0.001 for at in times.values() if at > snapshot.now), default=None)
        before |= new
        if new:
            yield snapshot, before, new


async def report_losses(state: AgentState) -> None:
    """Emit an event for each server that is lost. Never returns.

    A server that is silent for less than its stall tolerance causes no event.
    """
    async for snapshot, _, new in losses(state):
        for server in sorted(new) if snapshot.specs.timing.stall_tolerance else ():
            state.events.emit("server_silent", server=server)
