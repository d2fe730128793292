"""Prints each event as one line."""

import json
from datetime import UTC, datetime

from clusterctl.text.style import Style
from clusterctl.text.table import clean
from clusterctl.text.translating import verbatim
from clusterctl.views.events import severity
from reconciler.decide.records import EventRecord

WHOLE_OUTPUT = "output"
"""The field with all lines that a program wrote. Only `describe` and JSON show it."""

_MARKS = {"warning": "warning", "error": "failed"}  # severity -> state whose mark it gets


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
