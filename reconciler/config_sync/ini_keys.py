"""Reads and replaces the text of single options of an INI file. Pure."""

from collections.abc import Iterable

from reconciler.config_sync.ini_syntax import Option, is_mysql, parse
from reconciler.config_sync.key_syntax import (
    UnsupportedContent,
    dedent,
    names_of,
    newline_at,
    reindent,
    side_effect,
)


class _File:
    """The parsed text of an INI file."""

    def __init__(self, text: str, *, mysql: bool) -> None:
        self.text, self._mysql = text, mysql
        self.options = parse(text, mysql=mysql)

    def find(self, key: str) -> list[Option]:
        section, name = ("", *names_of(key))[-2:]
        wanted = (section.lower(), self._folded(name))
        found = [one for one in self.options if (one.section, self._folded(one.name)) == wanted]
        if line := max((one.ambiguous_line for one in found), default=0):
            raise UnsupportedContent(
                f"{key} is ambiguous, because line {line} may continue the value before it; "
                "put each option on one line, indented alike, or synchronise the whole file"
            )
        spellings = {(self._section_as_written(one), one.name) for one in found}
        if not self._mysql and len(spellings) > 1:
            raise UnsupportedContent(f"{key} matches several names that differ only in case")
        return found

    def values(self, key: str) -> list[str]:
        return [dedent(self.text[one.start : one.end], one.indent) for one in self.find(key)]

    def others(self, key: str) -> list[tuple[str, str]]:
        own = {one.start for one in self.find(key)}
        rest = (one for one in self.options if one.name and one.start not in own)
        return [(one.section, self.text[one.start : one.end]) for one in rest]

    def _section_as_written(self, option: Option) -> str:
        above = (one for one in reversed(self.options) if not one.name and one.start < option.start)
        header = next((self.text[one.start + 1 : one.end] for one in above), "")
        return header.partition("]")[0].strip()

    def _folded(self, name: str) -> str:
        return name.lower().replace("-", "_") if self._mysql else name.lower()


def read(text: str, keys: Iterable[str]) -> dict[str, str]:
    file = _File(text, mysql=is_mysql(text))
    return {key: "".join(f"{value}\n" for value in file.values(key)) for key in keys}


def write(text: str, key: str, value: str) -> str:
    """Return the text with the key set, or without the key if `value` is empty."""
    section = ("", *names_of(key))[-2]
    mysql = is_mysql(f"[{section}]\n{text}")
    old = _File(text, mysql=mysql)
    # A value that 0.2.0 stored may include neighbouring options, which must not come along.
    values = _File(f"[{section}]\n{value}", mysql=mysql).values(key)
    if value and not values:
        raise side_effect(key)
    for keep_comments in (True, False):  # after some values, a comment would be part of the value
        new = _File(_edited(old, key, values, keep_comments=keep_comments), mysql=mysql)
        if new.values(key) == values and new.others(key) == old.others(key):
            return new.text
    raise side_effect(key)


def _edited(file: _File, key: str, values: list[str], *, keep_comments: bool) -> str:
    """Return the file's text with the option `key` set to `values`.

    Edits are made from the end of the text, so that earlier positions stay valid. The occurrences
    of a repeated option stay where they are.
    """
    text, found = file.text, file.find(key)
    if added := values[len(found) :]:
        text = _inserted(file, key, added)
    for one in reversed(found[len(values) :]):
        text = text[: one.start - len(one.indent)] + text[one.after :]
    for one, value in reversed(list(zip(found, values, strict=False))):
        if value != dedent(text[one.start : one.end], one.indent):
            end = one.end if keep_comments else len(text[: one.after].rstrip("\r\n"))
            new = reindent(value, one.indent, newline_at(text, one.start))
            text = text[: one.start] + new + text[end:]
    return text


def _inserted(file: _File, key: str, values: list[str]) -> str:
    text, section = file.text, ("", *names_of(key))[-2]
    near = file.find(key) or [one for one in file.options if one.section == section.lower()]
    if near:
        at, indent = near[-1].after, near[-1].indent
    elif section:
        at, indent, values = len(text), "", [f"[{section}]", *values]
    else:  # below the leading comments, whose first line may have a meaning
        at = next((one.start - len(one.indent) for one in file.options), len(text))
        indent = ""
    newline = newline_at(text, near[-1].end if near else at)
    lines = "".join(indent + reindent(value, indent, newline) + newline for value in values)
    return text[:at] + (newline if at and text[at - 1] not in "\r\n" else "") + lines + text[at:]
