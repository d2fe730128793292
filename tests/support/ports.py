"""Loopback ports for servers that a test starts later, or stops and starts again.

A port from `bind(0)` is not safe once its socket is closed: the kernel may give it to the next
caller, in this process or in another worker. These ports are below the ephemeral range, and each
process claims a block of its own, in the network namespace of its first call.
"""

import atexit
import errno
import itertools
import os
import socket
from collections.abc import Iterator
from functools import cache

BLOCK = 250
FIRST_PORTS = range(20_000, 29_000, BLOCK)


def free_port() -> int:
    """Return a port that is free for TCP and UDP. It recurs only after the whole block."""
    _, ports = _claim_block(os.getpid())
    for port in itertools.islice(ports, BLOCK):
        if _is_free(port):
            return port
    raise OSError(errno.EADDRINUSE, "all ports of this process's block are in use")


def free_ports(count: int) -> list[int]:
    return [free_port() for _ in range(count)]


@cache
def _claim_block(pid: int) -> tuple[socket.socket, Iterator[int]]:
    """The claim is an abstract socket, which ends with the process. A fork claims anew."""
    for first in FIRST_PORTS:
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0clusterctl-test-ports-{first}")
        except OSError:
            claim.close()
        else:
            atexit.register(claim.close)
            return claim, itertools.cycle(range(first, first + BLOCK))
    raise OSError(errno.EADDRINUSE, f"no block of ports is left for process {pid}")


def _is_free(port: int) -> bool:
    # The wildcard conflicts with a user on any address. Nothing listens on it.
    with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        try:
            tcp.bind(("", port))
            udp.bind(("", port))
        except OSError:
            return False
    return True
