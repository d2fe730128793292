"""Helpers that the editors of INI, YAML and JSON keys share. Pure."""

import re

NEWLINE = re.compile(r"\r\n|\r|\n")


class UnsupportedContent(ValueError):
    """The file may be valid for its program, but it cannot be synchronised safely."""


def names_of(key: str) -> tuple[str, ...]:
    return tuple(name.replace("~1", "/").replace("~0", "~") for name in key.split("/"))


def newline_at(text: str, position: int) -> str:
    """Return the line ending in use at a position. One file may mix several."""
    found = NEWLINE.search(text, position) or NEWLINE.search(text)
    return found[0] if found else "\n"


def dedent(value: str, indent: str) -> str:
    """Remove the file's indentation from the continuation lines of a value."""
    return re.sub(rf"\n[ \t]{{0,{len(indent)}}}", "\n", NEWLINE.sub("\n", value))


def reindent(value: str, indent: str, newline: str) -> str:
    """Give a value's continuation lines the indentation and line ending of the target file."""
    return re.sub(r"\n(?=[^\n])", f"\n{indent}", value).replace("\n", newline)


def side_effect(key: str) -> UnsupportedContent:
    return UnsupportedContent(
        f"{key} cannot be set without changing other settings; edit the file by hand"
    )
