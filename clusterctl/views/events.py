"""Reads events from the store, and selects those about an object."""

from pydantic import ValidationError

from clusterctl.client.connection import Connection
from reconciler.decide.records import EventRecord
from reconciler.events import severity_of
from reconciler.ports.store import KeyValue
from specs.instances import plain_name, server_of


async def read_events(connection: Connection) -> list[EventRecord]:
    """Return all events that the store still keeps, in chronological order.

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
    """Return whether the event names this object in one of its fields, or an instance of it."""
    word = kind.lower()
    fields = event.fields
    many = fields.get(f"{word}s")
    named = [fields.get(word), *(many if isinstance(many, list) else ())]
    if any(isinstance(one, str) and name in (one, plain_name(one)) for one in named):
        return True
    if plain_name(str(fields.get("target"))) == f"{word}/{name}":
        return True
    if kind == "Server":
        return name in (fields.get("victim"), fields.get("owner"), fields.get("previous_owner"))
    return kind == "Operation" and fields.get("operation") == name


def instance_server(event: EventRecord) -> str:
    """Return the server whose instance of a group the event is about; "" for any other event."""
    return server_of(str(event.fields.get("group") or event.fields.get("resource") or ""))


def severity(event: EventRecord) -> str:
    """Return "info", "warning" or "error", from the catalogue of events."""
    return str(severity_of(event.name))
