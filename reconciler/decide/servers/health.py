"""Tells which servers are unhealthy, from the status of their `server-health` monitors.

Nothing else is stored, so nothing has to be cleared when a server is healthy again.
"""

from reconciler.decide.records import MonitorState, MonitorStatus
from reconciler.decide.servers.pause import pause_of
from reconciler.decide.snapshot import Snapshot


def illness_of(snapshot: Snapshot, server: str) -> str | None:
    """Explain why the server is unhealthy; None if it is not.

    A server is unhealthy from the fault of a health monitor until `resetAfter` consecutive probes
    have passed.
    """
    if not snapshot.specs.health_monitors:
        return None
    for status in _reports(snapshot, server):
        if status is not None and (status.parked or status.state is MonitorState.FAULTY):
            return f"monitor {status.monitor}"
    return None


def is_known_well(snapshot: Snapshot, server: str) -> bool:
    """Return whether every health monitor of the server has run and passed."""
    return all(
        status is not None and status.state is MonitorState.HEALTHY and not status.parked
        for status in _reports(snapshot, server)
    )


def _reports(snapshot: Snapshot, server: str) -> list[MonitorStatus | None]:
    return [
        snapshot.monitor_status.get((server, monitor.metadata.name))
        for monitor in snapshot.specs.health_monitors
        if monitor.spec.servers is None or server in monitor.spec.servers
        if pause_of(snapshot, f"monitor/{monitor.metadata.name}") is None
    ]
