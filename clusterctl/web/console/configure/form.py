"""Builds an object's form from its JSON Schema, and writes the input back into its YAML.

The YAML text is the only state. A form shows the values in that text, never defaults. Only the
fields that the user changed are written back.
"""

import json
from collections.abc import Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import lru_cache
from typing import Any, cast

from clusterctl.web.console.configure.writing import value_at, written
from specs.catalogue import TypeCatalogue
from specs.document import API_VERSION
from specs.editing.assignments import Assignment
from specs.editing.text_edit import EditError, data_of
from specs.errors import UnknownTopic
from specs.loading.fields import path_text
from specs.loading.yaml_text import Path
from specs.scalars import TEXT_OF
from specs.schema import json_schema, topics
from specs.spec_set import KINDS

MAX_ENTRIES = 64
"""Longer lists and mappings are left to the YAML."""

Schema = Mapping[str, Any]
Posted = Mapping[str, Sequence[str]]

_TYPED_KINDS = ("Resource", "Monitor")
_FENCE_LISTS = ("levels", "devices")
_LONG_TEXTS = ("text", "body", "send")


class Shape(StrEnum):
    VALUE = "value"
    LIST = "list"
    PAIRS = "pairs"
    SECTION = "section"
    SECTIONS = "sections"
    YAML = "yaml"  # too long for a form, or not what the schema expects


@dataclass(frozen=True)
class Field:
    """One field of an object's form.

    `value` is its value in the YAML, and `entry` is the schema of a single value. A `removable`
    section has an effect even when it is empty.
    """

    path: Path
    shape: Shape
    schema: Schema
    entry: Schema
    value: Any
    required: bool = False
    removable: bool = False
    children: tuple["Field", ...] = ()

    @property
    def name(self) -> str:
        return path_text(self.path)

    @property
    def label(self) -> str:
        return path_text(self.path[-2:] if isinstance(self.path[-1], int) else self.path[-1:])

    @property
    def in_use(self) -> bool:
        return self.required or self.value is not None

    @property
    def is_long(self) -> bool:
        return self.path[-1] in _LONG_TEXTS

    @property
    def options(self) -> list[str]:
        """Return the field's allowed values, or an empty list if they are not a fixed set."""
        truths = (True, False) if self.entry.get("type") == "boolean" else ()
        return [as_typed(one) for one in self.entry.get("enum", truths)]

    @property
    def default(self) -> str:
        value, with_unit = self.schema.get("default"), TEXT_OF.get(self.schema.get("format", ""))
        if with_unit and isinstance(value, int | float):
            return with_unit(value)
        return as_typed(None if value == [] else value)

    @property
    def example(self) -> str:
        return as_typed(self.schema.get("example"))

    @property
    def texts(self) -> list[str]:
        """Return the values that the inputs show. For pairs, keys and values alternate."""
        if self.shape is Shape.PAIRS:
            return [as_typed(part) for pair in (self.value or {}).items() for part in pair]
        values = (self.value or ()) if self.shape is Shape.LIST else (self.value,)
        return [as_typed(one) for one in values]

    def walk(self) -> Iterator["Field"]:
        yield self
        for child in self.children:
            yield from child.walk()

    def read(self, texts: Sequence[str]) -> Any:
        """Parse the form inputs into the field's value; None if they are empty.

        Raises `EditError`.
        """
        if self.shape is Shape.PAIRS:
            pairs = [pair for pair in zip(texts[::2], texts[1::2], strict=False) if any(pair)]
            found = {key.strip(): self._one(text) for key, text in pairs}
            if len(found) < len(pairs) or "" in found:
                raise EditError("each value needs a unique key")
            return found or None
        values = [self._one(text) for text in texts if text]
        return (values or None) if self.shape is Shape.LIST else next(iter(values), None)

    def _one(self, text: str) -> Any:
        if self.entry.get("type") != "string":
            return Assignment(self.path, text.strip()).value()
        return text.strip() if "format" in self.entry else text


def as_typed(value: Any) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    return json.dumps(value, ensure_ascii=False)


def topic_of(data: Any) -> str:
    """Return the name of the object's schema, such as `Group` or `resource/job`, or ""."""
    kind = str(value_at(data, ("kind",)))
    if kind in _TYPED_KINDS:
        return f"{kind.lower()}/{value_at(data, ('spec', 'type'))}"
    return kind if kind in KINDS else ""


def addable(types: TypeCatalogue) -> list[str]:
    """Return the schema names, such as `Group`, for which new objects can be created."""
    return [one for one in topics(types) if not one.startswith(("fence/", *_TYPED_KINDS))]


def blank(topic: str, name: str = "", **spec: Any) -> str:
    """Return the initial YAML text for a new object."""
    family, _, type_name = topic.partition("/")
    kind = family.capitalize() if type_name else family
    text = f"apiVersion: {API_VERSION}\nkind: {kind}\nmetadata: {{}}\nspec: {{}}\n"
    text = written(text, ("metadata", "name"), name) if name else text
    return written(text, ("spec",), {k: v for k, v in {"type": type_name, **spec}.items() if v})


def schema_of(topic: str, types: TypeCatalogue) -> Schema:
    """Return the schema with each reference replaced by its target. Raises `UnknownTopic`."""
    return _schema_of(topic, cast(Hashable, types))


@lru_cache(maxsize=32)
def _schema_of(topic: str, types: Any) -> Schema:
    whole = json_schema(topic, types)

    def resolved(part: Any, above: frozenset[str]) -> Any:
        if not isinstance(part, dict):
            return part
        others = [one for one in part.get("anyOf", ()) if one != {"type": "null"}]
        if len(others) == 1:
            part = {**others[0], **part, "nullable": True}
        if (target := part.get("$ref")) and target not in above:
            found, above = whole["$defs"][target.rpartition("/")[2]], above | {target}
            part = {**found, **part, "about": found.get("description", "").partition("\n\n")[0]}
        return {key: resolved(value, above) for key, value in part.items() if key != "$defs"}

    return dict(resolved(whole, frozenset()))


def form_of(text: str, types: TypeCatalogue) -> Field | None:
    """Build the form for a YAML text; None if it is not one object of a known kind and type."""
    data = data_of(text)
    try:
        return _field((), schema_of(topic_of(data), types), data, types, required=True)
    except UnknownTopic:
        return None


def _field(path: Path, schema: Schema, value: Any, types: TypeCatalogue, required: bool) -> Field:
    shape, entry = _shape(schema)
    field = Field(path, shape, schema, entry, value, required)
    if not _fits(shape, value):
        return replace(field, shape=Shape.YAML)
    children = []
    if shape is Shape.SECTIONS:
        for number, one in enumerate(value or ()):
            is_device = path[-1] in _FENCE_LISTS and "properties" not in entry
            own = _fence_device(one, types) if is_device else entry
            children.append(_field((*path, number), {**own, "nullable": True}, one, types, True))
    elif shape is Shape.SECTION:
        field = replace(field, removable=schema.get("nullable", False))
        for key, own in schema["properties"].items():
            if "const" not in own and not (field.removable and value is None):
                is_needed = key in schema.get("required", ())
                children.append(
                    _field((*path, key), own, value_at(value, (key,)), types, is_needed)
                )
    return replace(field, children=tuple(children))


def _shape(schema: Schema) -> tuple[Shape, Schema]:
    if "properties" in schema:
        return Shape.SECTION, schema
    if schema.get("type") == "array":
        entry = schema.get("items", {})
        return Shape.SECTIONS if entry.get("type") == "object" else Shape.LIST, entry
    if schema.get("type") == "object":
        known = (*schema.get("patternProperties", {}).values(), schema.get("additionalProperties"))
        return Shape.PAIRS, known[0] if isinstance(known[0], dict) else {}
    return Shape.VALUE, schema


def _fits(shape: Shape, value: Any) -> bool:
    """Return whether form inputs of this shape can represent the value without changing it."""
    if value is None:
        return True
    if shape is Shape.VALUE:
        return not isinstance(value, list | dict) and not {"\r", "\0"} & set(as_typed(value))
    is_list = shape in (Shape.LIST, Shape.SECTIONS)
    if not isinstance(value, list if is_list else dict) or len(value) > MAX_ENTRIES:
        return False
    if shape is Shape.LIST:
        return all(as_typed(one) and _fits(Shape.VALUE, one) for one in value)
    parts = (*value, *dict(value).values()) if shape is Shape.PAIRS else ()
    return "" not in value and all(_fits(Shape.VALUE, as_typed(one)) for one in parts)


def _fence_device(device: Any, types: TypeCatalogue) -> Schema:
    """Return the schema for a fence device's `type`, with the `type` field as a selection."""
    own: Schema = {}
    with suppress(UnknownTopic):
        own = schema_of(f"fence/{value_at(device, ('type',))}", types)
    choice = {"type": {"type": "string", "enum": types.names("fence")}}
    properties = {**choice, **own.get("properties", {}), **choice}
    return {"properties": properties, "required": ["type", *own.get("required", ())]}


def filled(text: str, form: Field, posted: Posted) -> tuple[str, dict[str, str]]:
    """Write the changed form fields into the YAML text, then apply an `add` or `remove` button.

    Return the new text, and an error message for each field that could not be written.
    """
    refused, fields = {}, {field.name: field for field in form.walk()}
    inputs = (Shape.VALUE, Shape.LIST, Shape.PAIRS)
    for name, field in fields.items():
        if field.shape not in inputs or list(posted.get(name, field.texts)) == field.texts:
            continue
        try:
            if (value := field.read(posted[name])) != _as_shown(field):
                text = _tidied(written(text, field.path, value), field, fields)
        except EditError as error:
            refused[name] = str(error)
    for button in ("add", "remove"):
        for name in posted.get(button, ())[:1] if not refused else ():
            try:
                text = _pressed(text, fields[name], button) if name and name in fields else text
            except EditError as error:
                refused[name] = str(error)
    return text, refused


def _as_shown(field: Field) -> Any:
    try:
        return field.read(field.texts)
    except EditError:
        return field.value


def _tidied(text: str, field: Field, fields: Mapping[str, Field]) -> str:
    """Return the text without the field's parent section, if that section is now empty."""
    section = fields[path_text(field.path[:-1])]
    stays = section.required or section.removable or len(section.path) < 2
    if stays or value_at(data_of(text), section.path) != {}:
        return text
    return written(text, section.path, None)


def _pressed(text: str, field: Field, button: str) -> str:
    data = data_of(text)
    now = value_at(data, field.path)
    if button == "remove":
        is_last = value_at(data, field.path[:-1]) == [now]
        return written(text, field.path[:-1] if is_last else field.path, None)
    if field.shape is Shape.SECTIONS:
        return written(text, (*field.path, len(now) if isinstance(now, list) else 0), {})
    return written(text, field.path, {}) if now is None else text
