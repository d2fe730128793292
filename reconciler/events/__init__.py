"""The catalogue of events, with each event's fields, severity, meaning and recommended action.

It is plain data and does no I/O. The event journal takes its severities from this catalogue, and
`python -m reconciler.events` writes docs/reference/events.md. A test checks that the catalogue, the
sources and the page agree.
"""

from collections.abc import Mapping

from reconciler.events.catalogue import SECTIONS
from reconciler.events.entry import EventType, Severity

__all__ = ["CATALOGUE", "EventType", "Severity", "is_retried", "severity_of"]

CATALOGUE: Mapping[str, EventType] = {
    entry.name: entry for section in SECTIONS.values() for entry in section
}


def severity_of(name: str) -> Severity:
    """Return the event's severity; WARNING for an unknown event, as from a newer agent."""
    entry = CATALOGUE.get(name)
    return entry.severity if entry else Severity.WARNING


def is_retried(name: str) -> bool:
    """Return whether this event is emitted again at each retry of a failing action."""
    entry = CATALOGUE.get(name)
    return entry is not None and entry.retried
