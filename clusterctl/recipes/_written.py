"""Writes a recipe as YAML with comments, or as JSON that `apply` reads, too."""

import io
import json
import textwrap
from collections.abc import Iterator, Mapping
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq
from ruamel.yaml.scalarstring import LiteralScalarString

from clusterctl.recipes._recipe import Basics, Piece, Recipe
from specs.document import API_VERSION

_WIDTH = 96


def as_yaml(recipe: Recipe, basics: Basics, *, as_file: bool = True) -> str:
    """Return the recipe as YAML: the manual preparation steps first, followed by the objects."""
    lines = [*_comment(recipe.about), "#"]
    if recipe.steps:
        lines += _comment("First, on each server that may run the group:")
    for step in recipe.steps:
        lines += _comment(step.text, "# - ", "#   ")
        lines += [f"#       {line}".rstrip() for line in step.lines]
    file = f"{basics.name}.yaml"
    then = [
        *(("#",) if recipe.steps else ()),
        f"# Then save this as {file}, adapt it, and on any server:",
        f"#       clusterctl diff -f {file}",
        f"#       clusterctl apply -f {file}",
        f"#       clusterctl wait group/{basics.name} --for online --timeout 2m",
    ]
    lines += [*then, ""] if as_file else [""]
    objects = "---\n".join("".join(f"{line}\n" for line in _object(p)) for p in recipe.pieces)
    return "".join(f"{line}\n" for line in lines) + objects


def as_json(recipe: Recipe) -> str:
    """Return the objects as one list, without comments."""
    items = [
        {
            "apiVersion": API_VERSION,
            "kind": piece.kind,
            "metadata": {"name": piece.name},
            "spec": piece.spec,
        }
        for piece in recipe.pieces
    ]
    shown = {"apiVersion": API_VERSION, "kind": "List", "items": items}
    return json.dumps(shown, indent=2) + "\n"


def _object(piece: Piece) -> Iterator[str]:
    yield from _comment(piece.about)
    yield f"apiVersion: {API_VERSION}"
    yield f"kind: {piece.kind}"
    yield from _field("metadata", {"name": piece.name}, inline=True)
    if not piece.spec:
        yield "spec: {}"
        return
    yield "spec:"
    for key, value in piece.spec.items():
        yield from _comment(piece.notes.get(key, ""), "  # ", "  # ")
        yield from (f"  {line}" if line else "" for line in _field(key, value))


def _comment(text: str, first: str = "# ", rest: str = "# ") -> list[str]:
    return textwrap.wrap(
        text,
        _WIDTH,
        initial_indent=first,
        subsequent_indent=rest,
        break_on_hyphens=False,
        break_long_words=False,
    )


def _field(key: str, value: Any, *, inline: bool = False) -> list[str]:
    yaml, output = YAML(), io.StringIO()
    yaml.width = 10_000  # a value stays on its line
    yaml.dump({key: _styled(value, inline=inline)}, output)
    return output.getvalue().splitlines()


def _styled(value: Any, *, inline: bool) -> Any:
    """Return the value as a person would write it: short lists on one line, scripts as blocks."""
    if isinstance(value, str) and "\n" in value:
        return LiteralScalarString(value)
    if isinstance(value, list | tuple):
        listed = CommentedSeq(_styled(each, inline=True) for each in value)
        if not any(isinstance(each, LiteralScalarString) for each in listed):
            listed.fa.set_flow_style()
        return listed
    if isinstance(value, Mapping):
        mapped = CommentedMap((key, _styled(each, inline=inline)) for key, each in value.items())
        if inline:
            mapped.fa.set_flow_style()
        return mapped
    return value
