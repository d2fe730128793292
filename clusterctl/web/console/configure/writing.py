"""Writes form values into YAML, in a readable layout.

`specs.editing.text_edit` makes the change, and writes each new value on one line. Scripts and whole
sections are then rewritten in block style, provided that they still parse to the same value.
"""

import re
from contextlib import suppress
from typing import Any

from specs.editing.text_edit import EditError, data_of, with_value
from specs.loading.lists import as_yaml
from specs.loading.yaml_text import Path

_MARK = "place-of-the-new-value"
_MARKED_LINE = re.compile(rf"^([ -]*)(.*){_MARK}(.*)\n?", re.MULTILINE)


def value_at(data: Any, path: Path) -> Any:
    """Return the value at `path`, or None if there is none."""
    for key in path:
        entries = dict(enumerate(data)) if isinstance(data, list) else data
        data = entries.get(key) if isinstance(entries, dict) else None
    return data


def written(text: str, path: Path, value: Any) -> str:
    """Return the YAML text with `value` set at `path`; None removes the field.

    Raises `EditError`.
    """
    plain, old = with_value(text, path, value), data_of(text)
    wanted = data_of(plain)
    if value is None:
        return _restyled(text, path, None, wanted) or plain
    for above in (path[:depth] for depth in range(1, len(path) + 1)):
        section = value_at(wanted, above)
        if not value_at(old, above) and _is_section(section):
            plain = _restyled(text, above, section, wanted) or plain
            break
    entries = enumerate(value) if isinstance(value, list) else ()
    for place, one in ((path, value), *(((*path, number), one) for number, one in entries)):
        if isinstance(one, str) and "\n" in one and one != value_at(old, place):
            plain = _restyled(plain, place, one, wanted) or plain
    return plain


def _is_section(value: Any) -> bool:
    if isinstance(value, list):
        return any(isinstance(entry, dict) for entry in value)
    return isinstance(value, dict) and bool(value)


def _restyled(text: str, path: Path, value: Any, wanted: Any) -> str:
    """Return the YAML text with the value in block style; "" if that does not parse to `wanted`."""
    with suppress(EditError):
        marked = with_value(text, path, _MARK)
        styled = _MARKED_LINE.sub(lambda line: _block(line[1], line[2], line[3], value), marked)
        if data_of(styled) == wanted:
            return styled
    return ""


def _block(indent: str, key: str, comment: str, value: Any) -> str:
    if value is None:  # whoever empties a field may only want to type it again
        return f"{' ' * len(indent)}{comment.strip()}\n" if comment.strip() else ""
    if isinstance(value, str):
        first, lines = "|" if value.endswith("\n") else "|-", value.splitlines()
    else:
        lines = as_yaml(value).splitlines()
        first = "" if key else lines.pop(0)
    deeper = " " * (len(indent) + (2 if key else 0))
    head = (indent + key + first).rstrip() + comment
    return "\n".join([head, *(line and deeper + line for line in lines), ""])
