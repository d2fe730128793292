"""The catalogue of event names: fields, severity, meaning, and what to do. Plain data, no I/O.

The journal takes severities from here; `python -m reconciler.events` writes
docs/reference/events.md. A test checks that the catalogue, the sources and the page agree.
"""

from collections.abc import Mapping

from reconciler.events.catalogue import SECTIONS
from reconciler.events.entry import EventType, Severity

__all__ = ["CATALOGUE", "EventType", "Severity", "is_retried", "severity_of"]

CATALOGUE: Mapping[str, EventType] = {
    entry.name: entry for section in SECTIONS.values() for entry in section
}


def severity_of(name: str) -> Severity:
    """Return the event's severity. An unknown name, maybe from a newer agent, is a WARNING."""
    entry = CATALOGUE.get(name)
    return entry.severity if entry else Severity.WARNING


def is_retried(name: str) -> bool:
    """Return whether each retry emits this event again."""
    entry = CATALOGUE.get(name)
    return entry is not None and entry.retried
