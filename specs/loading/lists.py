"""Splits a document with several objects: a list of them, or an object of kind `List`, as programs
write them.

Each entry becomes an object with a text of its own, so the output of `clusterctl get -o json` can
be applied again.
"""

import io
import json
import re
from collections.abc import Iterator
from typing import Any

from ruamel.yaml import YAML

from specs.loading.yaml_text import Parsed, Path, Text, parse

_BETWEEN = re.compile(r"\s*")
_AFTER_ENTRY = re.compile(r"\s*(?:,\s*|(?=\]))")


def json_objects(document: Text) -> list[Text]:
    """Split JSON text that holds several objects into one document for each object.

    Each result is a JSON list with a single object. Any other text is returned as one unchanged
    document. The objects may be in arrays, or follow each other as `jq` prints them. Splitting
    makes the size limits apply to each object, instead of to all objects together.
    """
    text = document.text
    try:
        spans = list(_json_spans(text))
    except (ValueError, RecursionError):
        return [document]  # the YAML parser reads it, or names the mistake
    found, line, counted = [], document.line, 0
    for start, end in spans:
        line, counted = line + text.count("\n", counted, start), start
        found.append(Text(f"[{text[start:end]}]", line))
    return found if len(found) > 1 else [document]


def _json_spans(text: str) -> Iterator[tuple[int, int]]:
    """Yield the span of each JSON object. Raises ValueError if the text has anything else."""
    at, in_array = len(text) - len(text.lstrip()), False
    while at < len(text) or in_array:
        if text.startswith("]" if in_array else "[", at):
            in_array, gap = not in_array, _BETWEEN.match(text, at + 1)
        elif text.startswith("{", at):
            _, end = json.JSONDecoder().raw_decode(text, at)
            yield at, end
            gap = (_AFTER_ENTRY if in_array else _BETWEEN).match(text, end)
        else:
            gap = None
        if gap is None:
            raise ValueError("the text is not a sequence of JSON objects")
        at = gap.end()


def objects_in(parsed: Parsed, text: str) -> Iterator[tuple[Parsed, str]]:
    """Yield each spec object with its own text. A document that is not a list is one object."""
    data, prefix = parsed.data, tuple[str, ...]()
    if isinstance(data, dict) and isinstance(data.get("status"), dict):
        given = _without_status(data)
        yield Parsed(given, parsed.positions, (), parsed.empty), as_yaml(given)
        return
    if isinstance(data, dict) and data.get("kind") == "List":
        data, prefix = data.get("items"), ("items",)
    if not isinstance(data, list) or not all(isinstance(entry, dict) for entry in data):
        yield parsed, text
        return
    for number, entry in enumerate(data):
        here: Path = (*prefix, number)
        positions = parsed.positions.below(here)
        empty = frozenset(path[len(here) :] for path in parsed.empty if path[: len(here)] == here)
        given = _without_status(entry)
        yield Parsed(given, positions, (), empty), as_yaml(given)


def _without_status(shown: dict[str, Any]) -> dict[str, Any]:
    """Return an object from the output of `get -o json`, without its status."""
    return {
        key: _inline_scripts(value) if key == "spec" else value
        for key, value in shown.items()
        if key != "status"
    }


def _inline_scripts(value: Any) -> Any:
    """Return `value` without the file name of each script that has both `file` and `text`."""
    if not isinstance(value, dict):
        return value
    if set(value) == {"file", "text"} and str(value["text"]).startswith("#!"):
        return {"text": value["text"]}
    return {key: _inline_scripts(below) for key, below in value.items()}


def as_yaml(data: dict[str, Any]) -> str:
    """Return YAML text that parses back to exactly `data`."""
    yaml, output = YAML(typ="safe", pure=True), io.StringIO()
    yaml.default_flow_style = False
    yaml.sort_base_mapping_type_on_output = False  # type: ignore[assignment]
    yaml.dump(data, output)
    if parse(Text(output.getvalue(), 1)).data == data:
        return output.getvalue()
    return json.dumps(data, indent=2) + "\n"
