"""Rewrites a spec file in the form that the manual uses, without changing what it means.

That is YAML in UTF-8 with LF, one document for each object, keys in camelCase and types by their
full names. Comments and order stay.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

from pydantic.alias_generators import to_camel

from specs.diff import diff
from specs.editing.text_edit import EditError, data_of, with_key, with_value
from specs.errors import SpecErrors, SpecProblem
from specs.loading.encoding import decode
from specs.loading.lists import as_yaml
from specs.loading.load import LoadedObject, Source, TypeCatalogue, load
from specs.loading.yaml_text import Path, split, without_tabs

_VERSION = re.compile(r"\A%YAML.*\n")
_LINE_END = re.compile(r"\r+\n")


def converted(source: Source, types: TypeCatalogue) -> str:
    """Return a spec file's text in canonical form. Raises `SpecErrors` if it is not valid."""
    text = _LINE_END.sub("\n", _VERSION.sub("", decode(source)))
    if not any(split(text)):
        return text  # comments only
    before = load([source], types)
    pieces, at = [], 0
    for document in split(text):
        start = text.index(document.text, at)
        objects = load([replace(source, text=document.text.encode())], types).objects.values()
        texts = (_canonical(item) for item in sorted(objects, key=lambda item: item.line))
        pieces += [text[at:start], "---\n".join(texts)]
        at = start + len(document.text)
    result = "".join(pieces) + text[at:]
    if changes := diff(before, load([replace(source, text=result.encode())], types)):
        message = (
            f"{changes[0].ref} would have a different meaning after the conversion; convert "
            "it by hand"
        )
        raise SpecErrors(SpecProblem(source.name, 0, 0, "", message, "E0008"))
    return result


def _canonical(item: LoadedObject) -> str:
    text, data = without_tabs(item.text), data_of(item.text)
    if text.lstrip().startswith("{"):
        text = as_yaml(data)
    for path, name in _other_names(data, item.model.to_json(), ()):
        with suppress(EditError, LookupError):  # behind an alias; the old name stays valid
            rename = with_value if path[-1] == "type" else with_key
            text = rename(text, path, name)
    return text


def _other_names(written: Any, understood: Any, path: Path) -> Iterator[tuple[Path, str]]:
    """Yield (path, canonical name) for each key or type written under an alias, innermost first."""
    if isinstance(written, list) and isinstance(understood, list):
        for number, pair in enumerate(zip(written, understood, strict=False)):
            yield from _other_names(*pair, (*path, number))
    elif isinstance(written, dict) and isinstance(understood, dict):
        for key, value in written.items():
            known = key if key in understood else to_camel(key)
            yield from _other_names(value, understood.get(known), (*path, key))
            if known != key and known in understood:
                yield (*path, key), known
    elif path[-1:] == ("type",) and isinstance(understood, str) and written != understood:
        yield path, understood
