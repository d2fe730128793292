"""Defines an entry of the event catalogue, and its severity. Used by `catalogue` only."""

from dataclasses import dataclass
from enum import StrEnum


class Severity(StrEnum):
    """INFO is normal operation. WARNING needs attention soon. ERROR means that something is not
    running or not protected."""

    INFO = "info"
    WARNING = "warning"
    ERROR = "error"


@dataclass(frozen=True, slots=True)
class EventType:
    """One kind of event. `fields` are those that it may carry. `advice` is empty if no action is
    needed. `retried` marks an event that each retry emits again, so it is rate-limited."""

    name: str
    severity: Severity
    fields: tuple[str, ...]
    meaning: str
    advice: str = ""
    retried: bool = False


def info(
    name: str, fields: str, meaning: str, advice: str = "", *, retried: bool = False
) -> EventType:
    return EventType(name, Severity.INFO, tuple(fields.split()), meaning, advice, retried)


def warning(
    name: str, fields: str, meaning: str, advice: str, *, retried: bool = False
) -> EventType:
    return EventType(name, Severity.WARNING, tuple(fields.split()), meaning, advice, retried)


def error(name: str, fields: str, meaning: str, advice: str, *, retried: bool = False) -> EventType:
    return EventType(name, Severity.ERROR, tuple(fields.split()), meaning, advice, retried)
