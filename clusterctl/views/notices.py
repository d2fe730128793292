"""Shows Notifiers and Listeners, for `get`, `describe` and `status`."""

from typing import Any

from clusterctl.views.group import iso
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records.notices import Delivery


def notifier_status(name: str, records: StoredRecords) -> dict[str, Any]:
    """Return the `status` of `get notifier -o json`."""
    record = records.notices.get(name, Delivery())
    waits = f"; queued events: {record.waiting}" if record.waiting else ""
    return {
        "state": "failed" if record.failures else "ok" if name in records.notices else "unknown",
        "reasons": [f"sending fails from {record.error}{waits}"] if record.failures else [],
        "nextCommand": f"clusterctl notify test {name}" if record.failures else "",
        "sender": record.sender or None,
        "sent": record.sent,
        "lastSent": iso(record.sent_wall),
        "waiting": record.waiting if record.failures else 0,
    }


def listener_status(name: str, records: StoredRecords) -> dict[str, Any]:
    """Return the `status` of `get listener -o json`, from the servers that have a session."""
    found = {
        server: status
        for (server, listener), status in sorted(records.listener_status.items())
        if listener == name and server in records.sessions
    }
    reasons = [f"{server} cannot listen: {s.error}" for server, s in found.items() if s.error]
    return {
        "state": "failed" if reasons else "ok" if found else "unknown",
        "reasons": reasons,
        "nextCommand": "",
        "urls": {server: status.url for server, status in found.items() if status.url},
    }


STATUS_OF = {"Notifier": notifier_status, "Listener": listener_status}
