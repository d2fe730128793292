"""Finds out whether a TCP port of another server accepts connections. No data is sent."""

import asyncio
import socket

from reconciler.decide.records.port_tests import PortState

TIMEOUT_S = 3.5
"""Allows for two lost connection requests."""

_RECEIVE_ERRORS = {
    socket.AF_INET: (socket.IPPROTO_IP, 11),  # IP_RECVERR
    socket.AF_INET6: (socket.IPPROTO_IPV6, 25),  # IPV6_RECVERR
}


async def port_state(address: str, port: int) -> PortState:
    """Return the state of a remote TCP port, by opening a connection and closing it again.

    Raises `OSError` if this server cannot create a socket.
    """
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family) as probe:
        probe.setblocking(False)
        probe.setsockopt(*_RECEIVE_ERRORS[family], 1)
        try:
            async with asyncio.timeout(TIMEOUT_S):
                await asyncio.get_running_loop().sock_connect(probe, (address, port))
        except ConnectionRefusedError:
            return PortState.BLOCKED if _got_icmp(probe) else PortState.CLOSED
        except OSError:
            return PortState.BLOCKED
    return PortState.OPEN


def _got_icmp(probe: socket.socket) -> bool:
    """Return whether the connection was refused by an ICMP error, as a firewall's `reject` sends.

    A closed port responds with a TCP reset instead.
    """
    try:
        probe.recvmsg(1, 512, socket.MSG_ERRQUEUE)
    except OSError:
        return False
    return True
