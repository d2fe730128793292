"""Removes program output from records, for callers who may not see it. Pure.

Agents quote the last output line of a failed program in their reasons, and this module removes it.
Anything else that looks like a secret is redacted, as in support reports.
"""

import re
from collections.abc import Mapping
from dataclasses import fields, replace
from functools import lru_cache
from typing import Any, TypeVar, cast

from pydantic import BaseModel

from clusterctl.render.events import WHOLE_OUTPUT
from clusterctl.text.redact import Redactor
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import EventRecord

_QUOTED = re.compile(r"(?:; its last words|(exit code \d+(?: \([^)]*\))?)): .*", re.DOTALL)

_T = TypeVar("_T")


def records_without_output(records: StoredRecords) -> StoredRecords:
    areas = {area.name: _cleaned(getattr(records, area.name)) for area in fields(records)}
    return replace(records, **areas)


def event_without_output(event: EventRecord) -> EventRecord:
    kept = {name: _cleaned(value) for name, value in event.fields.items() if name != WHOLE_OUTPUT}
    return event if kept == event.fields else event.model_copy(update={"fields": kept})


def _cleaned(value: _T) -> _T:
    found: Any = value
    if type(value) is str:
        found = _text(found) if " " in found or "://" in found else value
    elif isinstance(value, BaseModel):
        old = vars(value)
        new = {name: "" if name == WHOLE_OUTPUT else _cleaned(one) for name, one in old.items()}
        found = value if new == old else value.model_copy(update=new)
    elif isinstance(value, Mapping):
        found = {key: _cleaned(one) for key, one in value.items()}
    elif type(value) in (tuple, list):
        found = type(found)(map(_cleaned, found))
    return cast(_T, found)


@lru_cache(maxsize=4096)
def _text(text: str) -> str:
    return str(Redactor().clean(_QUOTED.sub(r"\1", text), ""))
