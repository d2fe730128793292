"""Reads events from the store, and prints each as one line."""

import json
from datetime import UTC, datetime

from pydantic import ValidationError

from clusterctl.cli.terminal import verbatim
from clusterctl.client.connection import Connection
from clusterctl.render.style import Style
from clusterctl.render.table import clean
from reconciler.decide.records import EventRecord
from reconciler.events import severity_of
from reconciler.ports.store import KeyValue

WHOLE_OUTPUT = "output"
"""The field with all lines that a program wrote. Only `describe` and JSON show it."""

_MARKS = {"warning": "warning", "error": "failed"}  # severity -> state whose mark it gets


async def read_events(connection: Connection) -> list[EventRecord]:
    """Return all events that the store still keeps, in order of time.

    An event that cannot be read is left out.
    """
    listing = await connection.store.list(
        connection.keys.events, timeout_s=connection.settings.timeout_s
    )
    found = (parse_event(item) for item in listing.items)
    return sorted((event for event in found if event is not None), key=lambda event: event.id)


def parse_event(item: KeyValue) -> EventRecord | None:
    try:
        return EventRecord.from_bytes(item.value)
    except ValidationError:
        return None


def concerns(event: EventRecord, kind: str, name: str) -> bool:
    """Return whether the event names this object in one of its fields."""
    word = kind.lower()
    fields = event.fields
    if fields.get(word) == name or fields.get("target") == f"{word}/{name}":
        return True
    many = fields.get(f"{word}s")
    if isinstance(many, list) and name in many:
        return True
    if kind == "Server":
        return name in (fields.get("victim"), fields.get("owner"), fields.get("previous_owner"))
    return kind == "Operation" and fields.get("operation") == name


def severity(event: EventRecord) -> str:
    """Return "info", "warning" or "error", from the catalogue of events."""
    return str(severity_of(event.name))


def event_line(event: EventRecord, style: Style) -> str:
    """Return one line for an event. Only warnings and errors have a mark.

    `2026-11-22 09:14:02.113Z n1 ▲ group_parked group=web reason="…"`
    """
    mark = _MARKS.get(severity(event), "")
    at = datetime.fromtimestamp(event.at_wall, UTC).strftime("%Y-%m-%d %H:%M:%S.%f")[:-3]
    shown_fields = {k: v for k, v in event.fields.items() if k != WHOLE_OUTPUT}
    fields = " ".join(f"{key}={_value(value)}" for key, value in shown_fields.items())
    name = clean(event.name)
    shown = style.mark(mark, name) if mark else name
    return verbatim(f"{at}Z {clean(event.server)} {shown} {clean(fields)}".rstrip())


def _value(value: object) -> str:
    if isinstance(value, str):
        plain = value and not any(c.isspace() or c in "\"'=" for c in value)
        return value if plain else json.dumps(value, ensure_ascii=False)
    return json.dumps(value, ensure_ascii=False)
