"""Rejects keys without a value, for example a list whose entries were all commented out.

Treating such a key as absent would apply its default, which may surprise the user: without
`servers`, a group may run on all servers. An empty key is therefore an error, even if the key is
optional. Stored texts are not checked, because an older version accepted empty keys.
"""

from collections.abc import Iterator
from typing import Any, get_args, get_origin

from pydantic import BaseModel

from specs.errors import SpecProblem
from specs.loading.fields import extra_of, fields_of, models_at, path_text
from specs.loading.yaml_text import Parsed, Path


def empty_keys(
    model: type[BaseModel], data: Any, name: str, parsed: Parsed, prefix: Path = ()
) -> Iterator[SpecProblem]:
    """Yield a problem for each key in `data` that has no value.

    `data` is the part of the document at `prefix`, and was validated by `model`. A scalar field may
    be an explicit `null`, which programs write for an absent value. A list or mapping may not be
    `null`.
    """
    for path in _nothing_at(data, ()):
        whole = (*prefix, *path)
        known = [fields_of(one) for one in models_at(model, path[:-1])]
        field = next((fields[str(path[-1])] for fields in known if path[-1] in fields), None)
        if field is None or not (whole in parsed.empty or _has_parts(field.annotation)):
            continue
        default = extra_of(field).get("default_text")
        meant = f", which would select the default: {default}" if default else ""
        message = f"the key has no value{meant}; write a value, or leave the key out"
        line, column = parsed.positions.key(whole)
        yield SpecProblem(name, line, column, path_text(whole), message, "E0104")


def _nothing_at(data: Any, path: Path) -> Iterator[Path]:
    """Yield the paths of all keys without a value."""
    if isinstance(data, dict):
        for key, value in data.items():
            if value is None:
                yield (*path, key)
            else:
                yield from _nothing_at(value, (*path, key))
    elif isinstance(data, list):
        for number, value in enumerate(data):
            yield from _nothing_at(value, (*path, number))


def _has_parts(annotation: Any) -> bool:
    """Return whether the value is a list or a mapping."""
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return True
    if get_origin(annotation) in (tuple, list, dict):
        return True
    return any(_has_parts(argument) for argument in get_args(annotation))
