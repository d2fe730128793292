"""Changes single values in the text of a document, and leaves every other byte as it is.

A YAML library that loads and dumps would re-indent and re-quote the whole text. So the parser only
supplies positions, and each result is read again to prove that it means what was asked.
"""

import json
import re
from dataclasses import dataclass, field
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError
from ruamel.yaml.events import (
    CollectionEndEvent,
    CollectionStartEvent,
    MappingStartEvent,
    NodeEvent,
)

from specs.loading.fields import path_text
from specs.loading.yaml_text import Path, Text, parse, without_tabs

_LINE_END = re.compile(r"\r*\n")
_PLAIN = re.compile(r"[\w/.-][\w/.@=+ -]*")


class EditError(ValueError):
    """Raised if a YAML edit cannot be made. The message gives the reason."""


@dataclass(slots=True)
class _Node:
    """The position of a YAML value in the text. A mapping's `parts` alternate keys and values."""

    start: int
    end: int
    text: str = ""
    is_mapping: bool = False
    is_block: bool = False
    parts: list["_Node"] = field(default_factory=list)

    def entries(self) -> dict[str | int, tuple["_Node", "_Node"]]:
        """Map each key or position to the first node of its entry, and to its value."""
        if self.is_mapping:
            return {k.text: (k, v) for k, v in zip(self.parts[::2], self.parts[1::2], strict=True)}
        return {number: (part, part) for number, part in enumerate(self.parts)}


def data_of(text: str) -> Any:
    """Return a YAML document's data with aliases expanded, or None if the text is not valid."""
    parsed = parse(Text(text, 1))
    return None if parsed.faults else json.loads(json.dumps(parsed.data))


def with_value(text: str, path: Path, value: Any) -> str:
    """Return the text with `value` at `path`, or without that key if `value` is None.

    Missing mappings are created. An index just past the end of a list appends to the list. Raises
    `EditError`.
    """
    old = data_of(text)
    new = _assigned(old, path, value, ())
    try:
        changed = _rewritten(text, (), old, new)
    except (YAMLError, LookupError):
        changed = ""
    if not _same(data_of(changed), new):
        raise EditError(
            "this value cannot be changed without affecting others; does an alias (*) share it?"
        )
    return changed


def with_key(text: str, path: Path, key: str) -> str:
    """Return the text with the key at `path` renamed to `key`.

    Raises `LookupError` if the path leads through a YAML alias.
    """
    old, _ = _find(text, path[:-1]).entries()[path[-1]]
    return text[: old.start] + _inline(key, text) + text[old.end :]


def _same(one: Any, other: Any) -> bool:
    return json.dumps(one, sort_keys=True) == json.dumps(other, sort_keys=True)  # 1 is not true


def _assigned(data: Any, path: Path, value: Any, above: Path) -> Any:
    if not path or (data is None and value is None):
        return value
    key, rest = path[0], path[1:]
    if isinstance(key, int):
        entries = [] if data is None else data
        if not isinstance(entries, list):
            raise EditError(f"{path_text(above)} is not a list")
        if key > len(entries):
            raise EditError(f"{path_text(above)} has {len(entries)} entries, counted from 0")
        below = _assigned(entries[key] if key < len(entries) else None, rest, value, (*above, key))
        return [*entries[:key], *([] if below is None else [below]), *entries[key + 1 :]]
    if not isinstance(data, dict | None):
        hint = ": select a list entry by its index, such as [0]" if isinstance(data, list) else ""
        raise EditError(f"{path_text(above)} has no keys{hint}")
    found = dict(data or {})
    found[key] = _assigned(found.get(key), rest, value, (*above, key))
    if found[key] is None:
        del found[key]
    return found


def _find(text: str, path: Path) -> _Node:
    open_nodes = [_Node(0, 0)]
    for event in YAML(typ="safe", pure=True).parse(without_tabs(text)):
        start, end = event.start_mark.index, event.end_mark.index
        if isinstance(event, CollectionEndEvent):
            node = open_nodes.pop()
            node.end = node.parts[-1].end if node.is_block else end
        elif isinstance(event, NodeEvent):
            node = _Node(start, start + len(text[start:end].rstrip()), getattr(event, "value", ""))
            open_nodes[-1].parts.append(node)
            if isinstance(event, CollectionStartEvent):
                node.is_mapping = isinstance(event, MappingStartEvent)
                node.is_block = not event.flow_style
                open_nodes.append(node)
    node = open_nodes[0].parts[0]
    for key in path:
        node = node.entries()[key][1]
    return node


def _rewritten(text: str, path: Path, old: Any, new: Any) -> str:
    """Return the text with the smallest edits that turn the value at `path` into `new`."""
    if _same(old, new):
        return text
    node = _find(text, path)
    if not node.parts or not new or type(old) is not type(new):
        return _replaced(text, path, node, new)
    if isinstance(new, list):
        if node.is_block and (len(old) != len(new) or _is_reordered(old, new)):
            return _block_list(text, node, old, new)
        old, new = dict(enumerate(old)), dict(enumerate(new))
    for key, value in new.items():
        if key in old:
            text = _rewritten(text, (*path, key), old[key], value)
        else:
            text = _added(text, _find(text, path), key, value)
    for key in reversed(old):
        if key not in new:
            text = _removed(text, _find(text, path), key)
    return text


def _is_reordered(old: list[Any], new: list[Any]) -> bool:
    return any(now != was and now in old and was in new for was, now in zip(old, new, strict=True))


def _replaced(text: str, path: Path, node: _Node, value: Any) -> str:
    written = _inline(value, text)
    if node.is_block and isinstance(path[-1], str):
        key, _ = _find(text, path[:-1]).entries()[path[-1]]
        colon = text.index(":", key.end) + 1
        comments = text[colon : _line_start(text, node.start)]
        return f"{text[:colon]} {written}{comments}{text[_next_line(text, node.end) :]}"
    return text[: node.start] + written + text[node.end :]


def _added(text: str, parent: _Node, key: str | int, value: Any) -> str:
    first, last = list(parent.entries().values())[-1]
    before, newline = text[_line_start(text, first.start) : first.start], _newline(text)
    if not parent.is_block:
        label = f"{_inline(key, text)}: " if parent.is_mapping else ""
        gap = " " if before.strip() else newline + before
        return f"{text[: last.end]},{gap}{label}{_inline(value, text)}{text[last.end :]}"
    at = _next_line(text, last.end)
    lines = "".join(" " * len(before) + line + newline for line in _block(key, value))
    return _ended(text[:at], newline) + lines + text[at:]


def _removed(text: str, parent: _Node, key: str | int) -> str:
    entries = list(parent.entries().values())
    number = list(parent.entries()).index(key)
    first, last = entries[number]
    line = _line_start(text, first.start)
    if parent.is_block and not text[line : first.start].strip():
        return text[:line] + text[_next_line(text, last.end) :]
    if number + 1 < len(entries):
        return text[: first.start] + text[entries[number + 1][0].start :]
    gap = entries[number - 1][1].end
    return text[: first.start if "#" in text[gap : first.start] else gap] + text[last.end :]


def _block_list(text: str, node: _Node, old: list[Any], new: list[Any]) -> str:
    """Rewrite a block list. Entries that stay keep their lines and comments."""
    newline = _newline(text)
    cuts = [_line_start(text, node.start), *(_next_line(text, part.end) for part in node.parts)]
    indent = text[cuts[0] :].partition("-")[0]
    unused = {number: text[cuts[number] : cuts[number + 1]] for number in range(len(old))}
    lines = []
    for value in new:
        kept = next((number for number in unused if _same(old[number], value)), None)
        entry = f"{indent}- {_inline(value)}" if kept is None else unused.pop(kept)
        lines.append(_ended(entry, newline))
    return text[: cuts[0]] + "".join(lines) + text[cuts[-1] :]


def _block(key: str | int, value: Any) -> list[str]:
    if not isinstance(value, dict) or not value:
        return [f"{_inline(key)}: {_inline(value)}"]
    below = (line for pair in value.items() for line in _block(*pair))
    return [f"{_inline(key)}:", *(f"  {line}" for line in below)]


def _inline(value: Any, document: str = "") -> str:
    """Format a value on one line: as JSON in a JSON document, else as YAML with minimal quoting."""
    if not document.lstrip().startswith("{"):
        if isinstance(value, list):
            return f"[{', '.join(map(_inline, value))}]"
        if isinstance(value, dict):
            return f"{{{', '.join(f'{_inline(k)}: {_inline(v)}' for k, v in value.items())}}}"
        if isinstance(value, str) and _PLAIN.fullmatch(value) and data_of(value) == value:
            return value
    written = json.dumps(value, ensure_ascii=False)
    return written if written.isprintable() else json.dumps(value)


def _line_start(text: str, at: int) -> int:
    return text.rfind("\n", 0, at) + 1


def _next_line(text: str, at: int) -> int:
    return text.find("\n", at) + 1 or len(text)


def _newline(text: str) -> str:
    found = _LINE_END.search(text)
    return found[0] if found else "\n"


def _ended(text: str, newline: str) -> str:
    return text if text.endswith("\n") else text + newline
