"""Parses assignments such as `failover.maxFailures=5`, and applies them to YAML text."""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Any, Self

from pydantic import BaseModel
from pydantic.alias_generators import to_camel

from specs.editing.text_edit import EditError, data_of, with_value
from specs.errors import SpecErrors, suggestion
from specs.loading.fields import fields_of, models_at, path_text
from specs.loading.load import Source, SpecSet, TypeCatalogue, load
from specs.loading.yaml_text import MAX_DEPTH, Path

_PART = re.compile(r"\[([0-9]{1,6})\]|\[([^\]]+)\]|([^.\[\]=]+)")
_FIELD = re.compile(r"[^.\[\]=]+(?:\.[^.\[\]=]+|\[[^\]]+\])*")
_TOP = ("apiVersion", "kind", "metadata", "spec")
_OF_METADATA = ("labels", "annotations")


@dataclass(frozen=True, slots=True)
class Assignment:
    """A field and its new value, as typed on the command line. None removes the field."""

    path: Path
    typed: str | None

    @classmethod
    def parse(cls, word: str) -> Self:
        """Read `FIELD=VALUE` or `FIELD-`. Raises `EditError`."""
        name, equals, typed = word.partition("=")
        if not equals:
            name = name[:-1] if name.endswith("-") else ""
        parts = _PART.findall(name)
        if not _FIELD.fullmatch(name) or len(parts) > MAX_DEPTH:
            raise EditError(f"{word[:60]!r} is neither FIELD=VALUE nor FIELD-")
        path: Path = tuple(int(n) if n else key or dotted.strip("\"'") for n, dotted, key in parts)
        if path[0] not in _TOP:
            path = ("metadata" if path[0] in _OF_METADATA else "spec", *path)
        return cls(path, typed if equals else None)

    def value(self) -> Any:
        """Return the parsed value. Unlike in YAML, `#` and `: ` are treated as ordinary text."""
        if not self.typed:
            return self.typed
        data = data_of(self.typed)
        if self.typed[0] in "[{\"'":
            if data is None:
                raise EditError("the value is not valid YAML; is a bracket or quote missing?")
            return data
        return data if isinstance(data, int | float) and " " not in self.typed else self.typed


def assign(source: Source, assignments: Sequence[Assignment], types: TypeCatalogue) -> SpecSet:
    """Apply the assignments to the object in `source`. Raises `EditError` and `SpecErrors`."""
    try:
        changed = load([_edited(source, assignments, ())], types)
    except SpecErrors as error:
        # `env.PORT=8080` means text, because the field takes nothing else.
        wrong = {problem.path for problem in error.problems if problem.code == "E0104"}
        try:
            changed = load([_edited(source, assignments, wrong)], types)
        except SpecErrors:
            raise error from None
    for item in changed.objects.values():
        for path in (one.path for one in assignments if one.typed is None):
            _require_known(type(item.model), path)
    return changed


def _edited(source: Source, assignments: Sequence[Assignment], as_text: Collection[str]) -> Source:
    text = source.text.decode()
    for one in assignments:
        name = path_text(one.path)
        try:
            text = with_value(text, one.path, one.typed if name in as_text else one.value())
        except EditError as error:
            raise EditError(f"{name}: {error}") from None
    return replace(source, text=text.encode())


def _require_known(model: type[BaseModel], path: Path) -> None:
    """Raise an error if `path` is not a field of `model`.

    Otherwise, removing a misspelt field would appear to succeed.
    """
    for depth, key in enumerate(path):
        known = [name for one in models_at(model, path[:depth]) for name in fields_of(one)]
        if known and key not in known and to_camel(str(key)) not in known:
            raise EditError(f"{path_text(path)}: unknown key{suggestion(str(key), known)}")
