"""Reads and changes single keys in the text of an INI, YAML or JSON file. Pure.

A key is a path such as `mysqld/max_connections`; `~1` stands for a slash inside a name, as in a
JSON pointer. Every function raises `ValueError` with a sentence that quotes nothing of the text.
"""

import io
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from reconciler.config_sync.manifest import Format

_BOM = "\ufeff"


def read_keys(content: bytes, form: Format, keys: Iterable[str]) -> dict[str, bytes]:
    """Return the text of each key that the file has. Without keys this only checks the file."""
    text = _text(content).removeprefix(_BOM)
    if not text.strip():
        raise ValueError("it is empty")
    if form == "ini":
        lines = list(_ini_lines(text))
        found = {key: "".join(one.text for one in lines if one.sets(key)) for key in keys}
    else:
        tree = _load(text, form)
        found = {key: _value(tree, key, form) for key in keys}
    return {key: _bytes(value) for key, value in found.items() if value}


def write_keys(content: bytes, form: Format, values: Mapping[str, bytes | None]) -> bytes:
    """Return the file with these values of `read_keys`. None removes a key."""
    whole = _text(content)
    text = whole.removeprefix(_BOM)
    for key, value in values.items():
        new = _text(value or b"")
        text = _set_ini(text, key, new) if form == "ini" else _set_in_tree(text, form, key, new)
    if "\r\n" in whole:
        text = re.sub(r"\r?\n", "\r\n", text)
    return _bytes(_BOM + text if whole.startswith(_BOM) else text)


def _text(content: bytes) -> str:
    return content.decode(errors="surrogateescape")


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogateescape")


def _names(key: str) -> list[str]:
    return [name.replace("~1", "/").replace("~0", "~") for name in key.split("/")]


@dataclass(frozen=True, slots=True)
class _Line:
    """One line of an INI file. `name` is None for a comment, and "" for a section's header."""

    text: str
    section: str
    name: str | None

    def sets(self, key: str) -> bool:
        return [self.section, self.name] == ["", *_names(key.lower())][-2:]


def _ini_lines(text: str) -> Iterator[_Line]:
    """Yield all lines. configparser would lose comments, repeated keys and the layout."""
    section, name, depth, goes_on = "", "", 0, False
    for number, line in enumerate(re.findall(r"(?!\Z)(.*?)\r?(?:\n|\Z)", text), start=1):
        bare, indent = line.strip(), len(line) - len(line.lstrip())
        if not bare or bare[0] in "#;!":
            yield _Line(f"{line}\n", section, None)
            continue
        if goes_on or (name and indent > depth and "=" not in bare and bare[0] != "["):
            pass  # the value of the line before continues
        elif bare[0] == "[":
            if "]" not in bare:
                raise ValueError(f"line {number} is not valid INI")
            section, name = bare[1 : bare.index("]")].strip().lower(), ""
        else:
            name, depth = re.split(r"=|:\s", bare)[0].strip().lower(), indent
        goes_on = bare.endswith("\\")
        yield _Line(f"{line}\n", section, name)


def _set_ini(text: str, key: str, value: str) -> str:
    lines, section = list(_ini_lines(text)), ["", *_names(key)][-2]
    texts = ["" if line.sets(key) else line.text for line in lines]
    near = [n for n, x in enumerate(lines) if x.section == section.lower() and x.name is not None]
    if "" in texts:
        texts[texts.index("")] = value
    elif near or not section:
        texts.insert(near[-1] + 1 if near else 0, value)
    elif value:
        texts.append(f"[{section}]\n{value}")
    return "".join(texts)


def _yaml() -> YAML:
    yaml = YAML()
    yaml.preserve_quotes, yaml.width = True, 1 << 20
    return yaml


def _load(text: str, form: Format) -> Any:
    try:
        return json.loads(text) if form == "json" else _yaml().load(text)
    except (ValueError, TypeError, LookupError, YAMLError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        line = mark.line + 1 if mark else getattr(error, "lineno", 0)
        raise ValueError(
            f"{f'line {line}' if line else 'it'} is not valid {form.upper()}"
        ) from None


def _dump(tree: Any, form: Format, like: str = "") -> str:
    """Write a tree with the indentation of the text `like`."""
    found = re.search(r"^([ \t]+)[^\s#-]", like, re.MULTILINE)
    indent = found[1] if found else "  "
    if form == "json":
        return json.dumps(tree, indent=indent, ensure_ascii=False) + "\n"
    yaml, written = _yaml(), io.StringIO()
    listed = re.search(r"^( *)\S.*:\r?\n\1( *)- ", like, re.MULTILINE)
    offset = len(listed[2]) if listed else 0
    yaml.indent(mapping=len(indent), sequence=offset + 2, offset=offset)
    yaml.explicit_start = like.startswith("---")
    yaml.dump(tree, written)
    return written.getvalue()


def _own(mapping: Any, name: str, key: str) -> Any:
    """Return the name as the mapping has it: in YAML it may be a number."""
    if not isinstance(mapping, dict):
        raise ValueError(f"the way to {key} leads through something that is no mapping")
    return next((own for own in mapping if str(own) == name), name)


def _value(tree: Any, key: str, form: Format) -> str:
    for name in _names(key):
        if tree is None or (own := _own(tree, name, key)) not in tree:
            return ""
        tree = tree[own]
    return _dump({name: tree}, form)


def _set_in_tree(text: str, form: Format, key: str, value: str) -> str:
    tree = _load(text, form) if text.strip() else None
    comments = text if tree is None and form == "yaml" else ""
    tree = node = {} if tree is None else tree
    *above, last = _names(key)
    for name in above:
        own = _own(node, name, key)
        if node.get(own) is None:
            node[own] = {}
        node = node[own]
    own = _own(node, last, key)
    if value:
        node[own] = _load(value, form)[last]
    else:
        node.pop(own, None)
    return (f"{comments.rstrip()}\n" if comments.strip() else "") + _dump(tree, form, text)
