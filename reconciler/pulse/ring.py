"""Arranges the servers in a ring that defines their heartbeat neighbours. Does no I/O."""

import hashlib
from collections.abc import Iterable
from functools import lru_cache


def nearest(server: str, others: Iterable[str], count: int) -> frozenset[str]:
    """Return the `count` servers of `others` nearest to `server` in the ring, half on each side."""
    ring, each_side = in_order({server, *others}), (count + 1) // 2
    here = ring.index(server)
    around = ring[here + 1 :] + ring[:here]
    return frozenset(around[:each_side] + around[::-1][:each_side])


def in_order(servers: Iterable[str]) -> list[str]:
    """Return the servers in ring order.

    This deliberately differs from name order, because servers with similar names often share a
    rack.
    """
    return sorted(servers, key=_position)


@lru_cache(maxsize=1024)
def _position(server: str) -> bytes:
    return hashlib.sha256(server.encode()).digest()
