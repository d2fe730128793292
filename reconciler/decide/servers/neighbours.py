"""Applies `heartbeatNeighbours` to fence devices. For heartbeats see `pulse.neighbours`."""

from collections.abc import Collection

from reconciler.decide.snapshot import Specs
from reconciler.pulse.ring import nearest

ALARM_INTERVALS = 6
"""How many heartbeat intervals after its neighbours other servers may declare a server silent."""


def near(specs: Specs, server: str, others: Collection[str]) -> list[str]:
    """Return the other servers that test and use this server's fence devices, in order.

    A BMC takes only a few sessions, and a dead one must not be tried by hundreds of servers before
    the next level is.
    """
    count = specs.cluster.spec.heartbeat_neighbours
    chosen = nearest(server, others, count) if count else set(others)
    return [name for name in others if name in chosen or name == server]
