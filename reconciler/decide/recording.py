"""Serialises a snapshot and a decision as JSON, and loads the snapshot again for `replay`.

It follows the fields of the classes, so a new field needs no change here.
"""

from collections.abc import Mapping, Set
from dataclasses import fields, is_dataclass, replace
from functools import cache
from typing import Any, get_origin, get_type_hints

from pydantic import BaseModel, TypeAdapter

from reconciler.decide.actions import Decision, Reason
from reconciler.decide.snapshot import Snapshot, Specs

_INPUTS = tuple(field.name for field in fields(Snapshot) if field.init and field.name != "specs")


def detached(snapshot: Snapshot) -> Snapshot:
    """Return an independent copy of the snapshot.

    The agent's own snapshot refers to shared tables, which can change at any `await`.
    """
    values = ((name, getattr(snapshot, name)) for name in _INPUTS)
    tables: dict[str, Any] = {name: dict(one) for name, one in values if isinstance(one, Mapping)}
    return replace(snapshot, **tables)


def dump_inputs(snapshot: Snapshot) -> dict[str, Any]:
    """Serialise the snapshot without its specs. Tables become lists, as some keys are tuples."""
    values = ((name, getattr(snapshot, name)) for name in _INPUTS)
    return {n: _plain(list(one.items()) if isinstance(one, Mapping) else one) for n, one in values}


def load_inputs(inputs: Mapping[str, Any], specs: Specs) -> Snapshot:
    """Rebuild a snapshot. Raises `ValueError` or `TypeError` if the input is not a recorded one."""
    values = {}
    for name, (is_table, adapter) in _adapters().items():
        if name in inputs:
            value = inputs[name]
            if is_table:
                value = {tuple(key) if isinstance(key, list) else key: one for key, one in value}
            values[name] = adapter.validate_python(value)
    return Snapshot(specs=specs, **values)


@cache
def _adapters() -> dict[str, tuple[bool, TypeAdapter[Any]]]:
    hints = get_type_hints(Snapshot)
    return {
        name: (get_origin(hints[name]) is Mapping, TypeAdapter(hints[name])) for name in _INPUTS
    }


def dump_actions(decision: Decision) -> dict[str, Any]:
    """Serialise a decision: its writes by key, and its other actions.

    Fields with default values are omitted, so that the output stays comparable with that of a
    version that has more fields.
    """
    found: dict[str, Any] = {
        write.key: write.record and write.record.model_dump(mode="json", exclude_defaults=True)
        for write in (*decision.own_writes, *decision.writes)
    }
    found["takes the coordinator's place"] = decision.take_coordinator
    found["effects"] = [type(one).__name__ for one in (*decision.effects, *decision.after_commit)]
    found["own groups"] = {
        name: [one.want.value, one.epoch] for name, one in decision.local.items()
    }
    return found


def reasons_of(decision: Decision) -> list[Reason]:
    writes = (*decision.own_writes, *decision.writes)
    return [*decision.reasons, *(write.reason for write in writes if write.reason)]


def _plain(value: Any) -> Any:
    if isinstance(value, BaseModel):
        return value.model_dump(mode="json", by_alias=True)
    if is_dataclass(value):
        return {field.name: _plain(getattr(value, field.name)) for field in fields(value)}
    if isinstance(value, Mapping):
        return {key: _plain(one) for key, one in value.items()}
    if isinstance(value, Set):
        return _plain(sorted(value))
    return [_plain(one) for one in value] if isinstance(value, list | tuple) else value
