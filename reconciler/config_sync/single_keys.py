"""Reads and changes single keys in the text of an INI, YAML or JSON file. Pure.

A key is a path such as `mysqld/max_connections`; `~1` stands for a slash inside a name, as in a
JSON pointer. A value is a small document in the file's format that sets only that name; agents of
all releases exchange values in this form. Every function raises `ValueError` with a message that
quotes nothing of the text.
"""

from collections.abc import Iterable, Mapping

from reconciler.config_sync import ini_keys, tree_keys
from reconciler.config_sync.key_syntax import UnsupportedContent
from reconciler.config_sync.manifest import Format
from reconciler.config_sync.syntax_tree import validate

_BOM = "\ufeff"


def read_keys(content: bytes, form: Format, keys: Iterable[str]) -> dict[str, bytes]:
    """Return the text of each of `keys` that the file contains, by key.

    If `keys` is empty, the file is only validated.
    """
    text, keys = _text(content).removeprefix(_BOM), tuple(keys)
    if not text.strip():
        raise ValueError("the file is empty")
    if keys:
        _require_narrow_encoding(content)
    elif form != "ini":
        validate(text, form)
        return {}
    found = ini_keys.read(text, keys) if form == "ini" else tree_keys.read(text, form, keys)
    return {key: _bytes(value) for key, value in found.items() if value}


def write_keys(content: bytes, form: Format, values: Mapping[str, bytes | None]) -> bytes:
    """Return the file's content with the keys set to `values`.

    The values have the form that `read_keys` returns; None removes a key. Only the text of these
    keys is replaced. The result is parsed again, and `UnsupportedContent` is raised unless it has
    the new values and everything else is unchanged.
    """
    _require_narrow_encoding(content)
    whole = _text(content)
    text = whole.removeprefix(_BOM)
    for key, value in values.items():
        new = _text(value or b"")
        if form == "ini":
            text = ini_keys.write(text, key, new)
        else:
            text = tree_keys.write(text, form, key, new)
    return _bytes(_BOM + text if whole.startswith(_BOM) else text)


def _require_narrow_encoding(content: bytes) -> None:
    if b"\0" in content:
        raise UnsupportedContent(
            "the file is UTF-16 or binary; save it as UTF-8, or synchronise the whole file"
        )


def _text(content: bytes) -> str:
    return content.decode(errors="surrogateescape")


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
