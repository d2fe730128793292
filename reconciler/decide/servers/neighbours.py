"""Limits the servers that use a server's fence devices to its `heartbeatNeighbours`."""

from collections.abc import Collection

from reconciler.decide.snapshot import Specs
from reconciler.pulse.ring import nearest

ALARM_INTERVALS = 6
"""The extra heartbeat intervals that non-neighbours need to declare a server silent."""


def near(specs: Specs, server: str, others: Collection[str]) -> list[str]:
    """Return the servers among `others` that test and use the fence devices of `server`.

    Their order is preserved. Their number is limited, because a BMC accepts only a few sessions.
    The limit also keeps hundreds of servers from trying a dead BMC before the next fence level is
    used.
    """
    count = specs.cluster.spec.heartbeat_neighbours
    chosen = nearest(server, others, count) if count else set(others)
    return [name for name in others if name in chosen or name == server]
