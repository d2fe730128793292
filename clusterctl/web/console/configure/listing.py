"""Lists the objects as they would be after applying a draft, including invalid ones."""

from collections.abc import Iterable
from dataclasses import dataclass

from clusterctl.planning.edits import Edits
from clusterctl.web.console.configure.writing import value_at
from specs.editing.text_edit import data_of
from specs.loading.load import ObjectRef, SpecSet
from specs.spec_set import KINDS

_SHOWN = ("type", "group", "target")


@dataclass(frozen=True)
class Row:
    """One object in the list of objects.

    `parent` is the group of a resource or the target of a monitor, as "Kind/name". `change` is
    "added", "changed", "removed" or "".
    """

    ref: ObjectRef
    type: str
    parent: str
    change: str


def rows_of(applied: SpecSet, edits: Edits) -> list[Row]:
    rows = []
    for ref in {*applied.objects, *map(ObjectRef.parse, edits)}:
        edit, change = edits.get(str(ref)), ""
        if edit and (content := edit.new or edit.old):
            data = data_of(content.text)
            values = [value_at(data, ("spec", key)) for key in _SHOWN]
            change = "removed" if not edit.new else "changed" if edit.old else "added"
        else:
            spec = getattr(applied.objects[ref].model, "spec", None)
            values = [getattr(spec, key, None) for key in _SHOWN]
        type_name, group, target = (str(value or "") for value in values)
        parent = f"Group/{group}" if ref.kind == "Resource" else target.capitalize()
        rows.append(Row(ref, type_name, parent, change))
    return sorted(rows, key=lambda row: (list(KINDS).index(row.ref.kind), row.ref.name))


def family_of(name: str, rows: Iterable[Row]) -> list[Row]:
    """Return the rows of an object, its resources and their monitors.

    `rows` must be in the order that `rows_of` returns.
    """
    found: dict[str, Row] = {}
    for row in rows:
        if name in (str(row.ref), row.parent) or row.parent in found:
            found[str(row.ref)] = row
    return list(found.values())
