"""Announces this server's addresses while it waits for a silent server to come back.

A server whose link was down has lost its ARP and neighbour entries, and its kernel requests them
only once a second. Its heartbeats could then be delayed beyond the stall tolerance, even though the
link is back. A gratuitous ARP or neighbour advertisement restores its entry at once.
"""

import ipaddress
from contextlib import suppress

from reconciler.decide.snapshot import Specs
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError, Network

FIRST_S = 0.5
"""How long another server must be silent before this server announces its addresses.

A shorter silence is within every stall tolerance, and a fast failover needs the processor.
"""
EVERY_S = 0.1


async def announce_during_silences(state: AgentState, network: Network) -> None:
    """Announce this server's IP addresses whenever a peer's heartbeats stop. Never returns."""
    wake, before = state.new_wake(), set[str]()
    while True:
        await wake.wait()
        wake.clear()
        missed = _missed(state)
        if missed - before and state.specs and state.specs.timing.stall_tolerance:
            await _announce(state, network, state.specs, missed - before)
            wake.set()
        before = missed


def _missed(state: AgentState) -> set[str]:
    return {name for name, peer in state.peers.view().peers.items() if peer.suspect or peer.silent}


async def _announce(state: AgentState, network: Network, specs: Specs, servers: set[str]) -> None:
    """Announce this server's addresses until the silent `servers` send heartbeats again.

    Stop earlier if their stall tolerance expires.
    """
    end = state.clock.now() + specs.timing.stall_tolerance
    await state.clock.sleep(FIRST_S)
    if state.me not in specs.servers or not servers & _missed(state):
        return
    own = {
        str(ipaddress.ip_address(one)) for one in specs.servers[state.me].spec.addresses.values()
    }
    try:
        held = [one for one in await network.addresses() if one.address in own]
    except HostError:
        return  # it only saves time
    while state.clock.now() < end and servers & _missed(state):
        for one in held:
            with suppress(HostError):  # its link may be the one that is down
                await network.announce(one.address, one.interface)
        await state.clock.sleep(EVERY_S)
