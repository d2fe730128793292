"""Writes JSON Schema and field documentation from the models, for `clusterctl schema` and
`explain`.

Topics are written as users think of them: `group`, `ServerGroup`, `resource/floating-ip`,
`fence/ipmi`.
"""

import inspect
import json
import textwrap
from collections.abc import Callable, Iterator
from functools import reduce
from operator import or_
from pathlib import Path
from types import UnionType
from typing import Annotated, Any, Literal, Union, cast, get_args, get_origin

from pydantic import BaseModel, PlainSerializer
from pydantic.fields import FieldInfo
from pydantic_core import PydanticUndefined

from specs.catalogue import TypeCatalogue, TypeFamily, canonical_name, model_for
from specs.document import Document
from specs.errors import SpecProblem, UnknownTopic, nearest, suggestion
from specs.loading.fields import extra_of, fields_of, models_at, models_in
from specs.loading.load import document_of
from specs.scalars import TEXT_OF
from specs.spec_set import KINDS

DIALECT = "https://json-schema.org/draft/2020-12/schema"
_FAMILIES: dict[str, TypeFamily] = {"resource": "resource", "monitor": "monitor", "fence": "fence"}
_OPEN_KINDS: dict[str, TypeFamily] = {"Resource": "resource", "Monitor": "monitor"}
WIDTH = 88


def topics(types: TypeCatalogue) -> tuple[str, ...]:
    """Return the names of all topics that `json_schema` and `explain` accept."""
    of_types = (
        f"{family}/{name}" for family in _FAMILIES for name in types.names(_FAMILIES[family])
    )
    return (*KINDS, *of_types)


def json_schema(topic: str, types: TypeCatalogue) -> dict[str, Any]:
    """Return the JSON Schema (2020-12) of a kind, a resource type or a fence type.

    Raises `UnknownTopic` with the nearest topic.
    """
    model, name = _model_of(topic, types)
    if name in _OPEN_KINDS:
        model = _with_any_type(name, types)
    described = _with_examples(model.model_json_schema(by_alias=True))
    schema = {"$schema": DIALECT, **described, "title": name}
    if issubclass(model, Document):
        # They have defaults for code that builds objects; in text they are always written.
        schema["required"] = ["apiVersion", "kind", *schema.get("required", ())]
    return schema


def _with_examples(part: Any) -> Any:
    """Return part of a JSON Schema, with the default as the example of each field that has none."""
    if isinstance(part, list):
        return [_with_examples(one) for one in part]
    if not isinstance(part, dict):
        return part
    found = {key: _with_examples(value) for key, value in part.items()}
    default = found.get("default")
    if (
        not isinstance(found.get("impact"), str)
        or "example" in found
        or not _is_useful_example(default)
    ):
        return found
    formats = (str(one.get("format")) for one in (found, *found.get("anyOf", ())))
    text = next((TEXT_OF[name] for name in formats if name in TEXT_OF), None)
    return dict(sorted({**found, "example": text(default) if text else default}.items()))


def _is_useful_example(default: Any) -> bool:
    """Return whether a default shows what to write, so that it serves as an example."""
    return default is not PydanticUndefined and default not in (None, "", (), [])


def _with_any_type(kind: str, types: TypeCatalogue) -> type[Document]:
    """Return the model of `kind`, with a `spec` that accepts any installed type."""
    family = _OPEN_KINDS[kind]
    models = [model_for(types, family, name) for name in types.names(family)]
    installed = [model for model in models if model is not None]
    return document_of(kind, reduce(or_, installed)) if installed else KINDS[kind]


def explain(path: str, types: TypeCatalogue, width: int = WIDTH) -> str:
    """Return the documentation of a topic, or of a field below it:
    `group.spec.failover.maxFailures`.

    `spec` may be left out. Raises `UnknownTopic` with the nearest name.
    """
    topic, _, below = path.strip().partition(".")
    model, name = _model_of(topic, types)
    keys = [key for key in below.split(".") if key]
    if keys and keys[0] not in fields_of(model) and "spec" in fields_of(model):
        keys.insert(0, "spec")
    lines = [
        part for line in _explained(model, name, keys, types) for part in _wrapped(line, width)
    ]
    return "\n".join([*lines, *([] if keys else _example(model, name))]) + "\n"


def _documentation(model: type[BaseModel], name: str) -> str:
    specs = models_at(model, ("spec",))
    return inspect.cleandoc((specs[0] if "/" in name and specs else model).__doc__ or "")


def _example(model: type[BaseModel], name: str) -> list[str]:
    """Return the YAML in the topic's documentation, not indented, so that it can be copied."""
    example = _documentation(model, name).partition("```yaml\n")[2].partition("```")[0]
    return ["", "Example:", "", example.rstrip()] if example else []


def _model_of(topic: str, types: TypeCatalogue) -> tuple[type[BaseModel], str]:
    family, slash, type_name = topic.partition("/")
    if slash and family.lower() in _FAMILIES:
        found = model_for(types, _FAMILIES[family.lower()], type_name)
        if found is not None:
            name = f"{family.lower()}/{canonical_name(found, type_name)}"
            kind = family.capitalize()
            return (document_of(kind, found) if kind in KINDS else found), name
        names = types.names(_FAMILIES[family.lower()])
        near = (
            nearest(type_name, names).replace(" '", f" '{family.lower()}/")
            or f"; installed: {', '.join(names)}"
        )
        raise UnknownTopic(SpecProblem(topic, 0, 0, "", f"unknown type{near}", "E0110"))
    wanted = topic.lower().replace("-", "").replace("_", "")
    for kind, model in KINDS.items():
        if wanted in (kind.lower(), f"{kind.lower()}s"):
            return model, kind
    raise _unknown(topic, topic, "topic", topics(types))


def _unknown(shown: str, word: str, what: str, known: tuple[str, ...]) -> UnknownTopic:
    near = suggestion(word, known)
    return UnknownTopic(SpecProblem(shown, 0, 0, "", f"unknown {what}{near}", "E0110"))


def _explained(
    model: type[BaseModel], name: str, keys: list[str], types: TypeCatalogue
) -> list[str]:
    here: list[type[BaseModel]] = [model]
    info: FieldInfo | None = None
    for number, key in enumerate(keys):
        known = {name: field for found in here for name, field in fields_of(found).items()}
        match = next((name for name in known if name.lower() == key.lower()), None)
        if match is None:
            shown = ".".join((name, *keys[: number + 1]))
            raise _unknown(shown, key, "field", tuple(known))
        keys[number], info = match, known[match]
        here = _below(info)
    lines = [".".join((name, *keys))]
    if info is not None:
        lines += ["", " ".join((info.description or "").split()), "", *_facts(info)]
    else:
        lines += ["", " ".join(_documentation(model, name).partition("\n\n")[0].split())]
        here += models_at(model, ("spec",))
    for found in here:
        label = "Fields of spec:" if info is None and found is not model else "Fields:"
        lines += ["", label, *(_row(key, field) for key, field in fields_of(found).items())]
    return lines + _types_hint(name, keys, types)


def _below(info: FieldInfo) -> list[type[BaseModel]]:
    """Return the models of the field's value, or of its entries."""
    direct = list(models_in(info.annotation))
    if direct:
        return direct
    holder = type("_Holder", (BaseModel,), {"__annotations__": {"held": info.annotation}})
    return models_at(holder, ("held", 0))


def _wrapped(line: str, width: int) -> list[str]:
    if not line or line.startswith("  example "):  # an example must stay as it is typed
        return [line]
    return textwrap.wrap(line, width, subsequent_indent=" " * 6 if line.startswith(" ") else "")


def _facts(info: FieldInfo) -> list[str]:
    extra = extra_of(info)
    rows = [("type", type_text(info)), ("required", "yes" if _required(info) else "no")]
    if not _required(info):
        rows.append(("default", default_text(info)))
    if limits := _limits(info):
        rows.append(("range", limits))
    rows.append(("impact", _IMPACT_WORDS[str(extra.get("impact", "server"))]))
    if "example" in extra:
        rows.append(("example", _written(extra["example"])))
    elif _is_useful_example(info.default):
        rows.append(("example", _written(_as_written(info, info.default))))
    return [f"  {label:<9} {text}" for label, text in rows]


_IMPACT_WORDS = {
    "none": "none (a change restarts nothing)",
    "monitor": "monitor (a change restarts the monitor)",
    "resource": "resource (a change restarts the resource)",
    "group": "group (a change may move or restart the group)",
    "server": "server (a change needs the server's agent to rejoin)",
}


def _required(info: FieldInfo) -> bool:
    """Return whether the field must be written. A field with only one possible value, such as
    `kind`, always must be."""
    only = get_origin(info.annotation) is Literal and len(get_args(info.annotation)) == 1
    return info.is_required() or only


def _row(key: str, info: FieldInfo) -> str:
    note = ", required" if _required(info) else ""
    if not note and (_is_useful_example(info.default) or "default_text" in extra_of(info)):
        note = f", default {default_text(info)}"
    first = (info.description or "").split(". ")[0].rstrip(".")
    return f"  {key} <{type_text(info)}{note}> {first}."


def _types_hint(name: str, keys: list[str], types: TypeCatalogue) -> list[str]:
    """Return lines that tell where the fields of the types are explained."""
    family = _OPEN_KINDS.get(name)
    if (name, keys[-1:]) in (("Server", ["levels"]), ("fence/all", ["devices"])):
        return _of_family("fence", types)
    if family is None or keys[:1] not in ([], ["spec"]):
        return []
    return _of_family(family, types)


def _of_family(family: TypeFamily, types: TypeCatalogue) -> list[str]:
    names = types.names(family)
    if not names:
        return ["", f"No {family} types are installed."]
    return ["", "More fields by type:", *(f"  explain {family}/{one}" for one in names)]


def default_text(info: FieldInfo) -> str:
    """Return a field's default as it is written in YAML, or the text that describes the default."""
    said = extra_of(info).get("default_text")
    if said is not None:
        return str(said)
    if info.default_factory is not None:
        return "empty" if info.default_factory in (dict, list, tuple) else "its fields' defaults"
    if info.default is None or info.default is PydanticUndefined:
        return "none"
    return _written(_as_written(info, info.default))


def _annotations(annotation: Any) -> Iterator[Any]:
    """Yield everything that `Annotated` attaches, outermost first."""
    if get_origin(annotation) is Annotated:
        inner, *attached = get_args(annotation)
        yield from reversed(attached)
        yield from _annotations(inner)
    elif get_origin(annotation) in (Union, UnionType):
        for argument in get_args(annotation):
            yield from _annotations(argument)


def _attached(info: FieldInfo) -> Iterator[Any]:
    """Yield everything that is attached to a field, also inside a nested `Field()`."""
    for item in (*info.metadata, *_annotations(info.annotation)):
        yield from item.metadata if isinstance(item, FieldInfo) else (item,)


def _as_written(info: FieldInfo, value: Any) -> Any:
    """Return a field's value as it is written in YAML, such as `30s` for a duration."""
    for item in _attached(info):
        if isinstance(item, PlainSerializer):
            form = cast(Callable[[Any], Any], item.func)
            return form(value)
    return value


def _limits(info: FieldInfo) -> str:
    words = {"ge": "at least", "gt": "more than", "le": "at most", "lt": "less than"}
    return ", ".join(
        f"{word} {_written(_as_written(info, value))}"
        for name, word in words.items()
        for item in _attached(info)
        if (value := getattr(item, name, None)) is not None
    )


def _written(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def type_text(info: FieldInfo) -> str:
    """Describe a type to a user: `duration (such as 30s)`, `list of name`, `auto | manual`."""
    return _type_text(info.annotation, tuple(info.metadata))


_FORMATS = {
    "duration": "duration (such as 30s)",
    "byte-size": "size (such as 4MiB)",
    "name": "name",
    "address": "IP address",
    "cidr": "network (address/prefix)",
    "address-with-prefix": "IP address/prefix",
}
_PLAIN: dict[Any, str] = {
    str: "text",
    int: "whole number",
    float: "number",
    bool: "true | false",
    Path: "file name",
}


def _type_text(annotation: Any, metadata: tuple[Any, ...] = ()) -> str:
    if get_origin(annotation) is Annotated:
        inner, *more = get_args(annotation)
        return _type_text(inner, (*more, *metadata))
    for item in metadata:
        formatted = getattr(item, "json_schema", None)
        if isinstance(formatted, dict) and formatted.get("format") in _FORMATS:
            return _FORMATS[formatted["format"]]
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Literal:
        return " | ".join(str(word) for word in arguments)
    if origin in (tuple, list):
        return f"list of {_type_text(arguments[0])}"
    if origin is dict:
        return f"mapping of {_type_text(arguments[0])} to {_type_text(arguments[1])}"
    if arguments:
        return " | ".join(_type_text(one) for one in arguments if one is not type(None))
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return "mapping"
    return _PLAIN.get(annotation, "any" if annotation is Any else str(annotation.__name__))
