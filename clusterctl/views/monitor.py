"""Builds the view of a monitor for `get` and `describe`, from the results of all servers."""

from dataclasses import dataclass
from typing import Any

from clusterctl.views.group import iso
from clusterctl.views.liveness import doubt
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import MonitorState, MonitorStatus

WORST_FIRST = (
    MonitorState.PARKED,
    MonitorState.FAULTY,
    MonitorState.SUSPECT,
    MonitorState.UNKNOWN,
    MonitorState.HEALTHY,
    MonitorState.OFFLINE,
)


_QUIET = (MonitorState.HEALTHY, MonitorState.OFFLINE)


@dataclass(frozen=True, slots=True)
class MonitorView:
    """A monitor as shown to users.

    `on` lists the servers that probe now; `servers` holds the report of each server, by name.
    """

    name: str
    state: MonitorState
    servers: tuple[MonitorStatus, ...] = ()

    @property
    def on(self) -> tuple[str, ...]:
        return tuple(s.server for s in self.servers if s.state is not MonitorState.OFFLINE)

    @property
    def warned(self) -> MonitorStatus | None:
        """Return the first report with a warning, if the monitor is healthy everywhere; otherwise
        None."""
        if self.state is not MonitorState.HEALTHY:
            return None
        return next((s for s in self.servers if s.warning), None)

    @property
    def worst(self) -> MonitorStatus | None:
        return next((s for s in self.servers if s.state is self.state), None)

    @property
    def is_blind(self) -> bool:
        """Return whether probes run but give no result, for example because a driver is missing."""
        result = self.worst.result if self.worst else ""
        return bool(result) if self.state is MonitorState.UNKNOWN else result == "misconfigured"

    def to_json(self) -> dict[str, Any]:
        """Return the `status` of `get monitor -o json`."""
        worst = self.worst if self.state not in _QUIET else self.warned
        return {
            "state": self.state.value,
            "warning": self.warned is not None,
            "on": list(self.on),
            "reasons": [text for text in (worst.reason, worst.waiting) if text] if worst else [],
            "servers": {status.server: _server(status) for status in self.servers},
        }


def monitor_view(name: str, records: StoredRecords) -> MonitorView:
    """Build the view of a monitor.

    A stale report is ignored, so that it does not hide the result of a server that is probing now.
    """
    reports = [records.monitor_status[s, name] for s in records.servers_of_monitor.get(name, ())]
    doubts = {status.server: doubt(status.server, records) for status in reports}
    current = {status.state for status in reports if not doubts[status.server]}
    is_probed = bool(current - {MonitorState.OFFLINE})
    found = tuple(
        _silent(status, doubts[status.server]) if doubts[status.server] else status
        for status in reports
        if not (doubts[status.server] and current and status.state is MonitorState.OFFLINE)
    )
    states = current if is_probed else {status.state for status in found}
    state = next((state for state in WORST_FIRST if state in states), MonitorState.UNKNOWN)
    return MonitorView(name, state, found)


def _silent(status: MonitorStatus, why: str) -> MonitorStatus:
    reason = f"{status.server} {why}"
    return status.model_copy(update={"state": MonitorState.UNKNOWN, "reason": reason, "result": ""})


def _server(status: MonitorStatus) -> dict[str, Any]:
    return {
        "state": status.state.value,
        "warning": status.warning,
        "result": status.result,
        "reason": status.reason,
        "waiting": status.waiting,
        "failures": status.failures,
        "scripts": status.scripts,
        "restarts": status.restarts,
        "failovers": status.failovers,
        "recovering": status.recovering,
        "lastStep": status.last_step,
        "tookMs": status.took_ms,
        "since": iso(status.since_wall),
        "probed": iso(status.probed_wall),
        "output": status.output,
    }
