"""Compares two sets of specs field by field, and reports the impact of each change.

It compares validated models with their defaults filled in, so layout and comments make no
difference. Used by `clusterctl diff` and `apply`, and by the agent to find out what it must act on.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal

from specs.document import Document
from specs.loading.fields import impact_of, path_text
from specs.loading.yaml_text import Path
from specs.rules.proof_rules import expiry_of
from specs.scalars import IMPACTS, Impact
from specs.spec_set import ObjectRef, SpecSet

ChangeKind = Literal["added", "removed", "changed"]

_OBJECT_IMPACTS: dict[str, Impact] = {
    "Cluster": "server",
    "Server": "server",
    "ServerGroup": "group",
    "Group": "group",
    "Resource": "resource",
    "Monitor": "monitor",
    "Notifier": "none",
    "Listener": "none",
}


@dataclass(frozen=True, slots=True)
class FieldChange:
    """One changed field, with its `old` and `new` values as they are written in YAML.

    A value is None if the field is absent from that version.
    """

    path: str
    old: Any
    new: Any
    impact: Impact


@dataclass(frozen=True, slots=True)
class ObjectChange:
    """One changed object. `fields` is empty if the object was added or removed as a whole."""

    ref: ObjectRef
    kind: ChangeKind
    fields: tuple[FieldChange, ...] = ()

    @property
    def impact(self) -> Impact:
        """Return the most disruptive impact (what must restart) among the changed fields."""
        if self.kind != "changed":
            return _OBJECT_IMPACTS.get(self.ref.kind, "server")
        return max((field.impact for field in self.fields), key=IMPACTS.index)


def diff(old: SpecSet | None, new: SpecSet) -> tuple[ObjectChange, ...]:
    """Return the changes between two sets of specs, in order of kind and name."""
    before = old.objects if old else {}
    changes: list[ObjectChange] = []
    for ref in sorted({*before, *new.objects}):
        if ref not in before:
            changes.append(ObjectChange(ref, "added"))
        elif ref not in new.objects:
            changes.append(ObjectChange(ref, "removed"))
        elif fields := _fields(before[ref].model, new.objects[ref].model) + _implied(old, new, ref):
            changes.append(ObjectChange(ref, "changed", fields))
    return tuple(changes)


def _implied(old: SpecSet | None, new: SpecSet, ref: ObjectRef) -> tuple[FieldChange, ...]:
    """Return a change if a group's `proofs` was added or removed with its default value.

    Such an edit matters when it changes whether the group implicitly accepts the proof `expired`.
    """
    if old is None or ref.kind != "Group":
        return ()
    both = before, after = old.groups[ref.name].spec, new.groups[ref.name].spec
    was, now = (list(one.proofs) if "proofs" in one.model_fields_set else None for one in both)
    if was == now or before.proofs != after.proofs:
        return ()
    resources = new.resources_of(ref.name)
    is_same = expiry_of(before, resources) is expiry_of(after, resources)
    return () if is_same else (FieldChange("spec.proofs", was, now, "none"),)


def disturbs(old: Document, new: Document) -> bool:
    """Return whether changing a resource's spec from `old` to `new` requires a restart."""
    # The documents' own classes say nothing: what an agent remembers is built in another way.
    if type(getattr(old, "spec", None)) is not type(getattr(new, "spec", None)):
        return True
    return any(change.impact != "none" for change in _fields(old, new))


def _fields(old: Document, new: Document) -> tuple[FieldChange, ...]:
    if old == new:
        return ()
    model = type(new)
    return tuple(
        FieldChange(path_text(path), before, after, impact_of(model, path))
        for path, before, after in _differences((), _exact(old), _exact(new))
    )


def _exact(document: Document) -> dict[str, Any]:
    """Return the document as JSON data, without the placeholders shown for unset fields."""
    return document.model_dump(mode="json", by_alias=True, exclude_none=True, context="exact")


def _differences(path: Path, old: Any, new: Any) -> Iterator[tuple[Path, Any, Any]]:
    """Yield (path, old value, new value) for each difference.

    Mappings are compared key by key. Lists are compared as a whole, because their order matters. A
    list of named entries is compared entry by entry if entries were only changed or appended.
    """
    if isinstance(old, dict) and isinstance(new, dict):
        for key in dict.fromkeys((*old, *new)):
            yield from _differences((*path, key), old.get(key), new.get(key))
    elif (names := _names(old)) and names == _names(new)[: len(names)]:
        for number, item in enumerate(new):
            was = old[number] if number < len(old) else None
            yield from _differences((*path, number), was, item)
    elif old != new or type(old) is not type(new):
        yield path, old, new


def _names(value: Any) -> list[str]:
    """Return the names of a list's entries, or an empty list unless every entry has a name."""
    if isinstance(value, list) and all(isinstance(one, dict) and "name" in one for one in value):
        return [str(one["name"]) for one in value]
    return []
