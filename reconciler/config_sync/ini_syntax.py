"""Finds the options of an INI file and their positions. Pure.

INI dialects disagree on where a value ends. Where the text does not settle it, the options
concerned are marked as ambiguous. configparser would lose positions and repeated options.
"""

import re
from dataclasses import dataclass

_LINE = re.compile(r"(?!\Z)([ \t]*)([^\r\n]*)(?:\r\n|\r|\n|\Z)")
_MYSQL_SECTION = re.compile(r"(?:^|[\r\n])[ \t]*\[(?:mysqld|mariadb|galera|client-server)", re.I)
_OPTION = re.compile(r"\w[\w .:\[\]-]*(?:=(?!=)|:\s)|\w[\w-]*$")
_HEADER = re.compile(r"\[.*\]\s*(?:[#;].*)?")
_SEPARATOR = re.compile(r"=|:(?:\s|$)")
_WINDOWS_PATH = re.compile(r"(?:[A-Za-z]:|.*\\.*[^\s,])\\")
# Some dialects have no inline comments, so one is recognised only after a complete value.
_COMMENTED = re.compile(
    r"""\s*(?:"[^"]*"|'[^']*'|-?\d[\d.]*[a-z]{0,3}|on|off|yes|no|true|false)([ \t]+[#;]\s.*)""",
    re.I,
)
_MYSQL_COMMENTED = re.compile(r"""(?:"[^"]*"|'[^']*'|[^#"'])*?(?<![ \t])([ \t]+#.*)""")


@dataclass(slots=True)
class Option:
    """One option of an INI file, or a section header if `name` is empty.

    `start:end` is the range of the option's text, without indentation, inline comment and line
    ending. `after` is the position after the option's last line. `ambiguous_line` is the number of
    a line that may or may not continue a value.
    """

    section: str
    name: str
    indent: str
    start: int
    end: int
    after: int
    ambiguous_line: int = 0


def is_mysql(text: str) -> bool:
    """Return whether the text is a MySQL option file.

    Such files have no continuation lines, and treat `-` and `_` in names as equal.
    """
    return bool(_MYSQL_SECTION.search(text))


def parse(text: str, *, mysql: bool) -> list[Option]:
    options: list[Option] = []
    open_quote: int | None = None
    section, value, previous = "", "", 0
    for number, line in enumerate(_LINE.finditer(text), start=1):
        indent, bare = line[1], line[2].rstrip(" \t")
        if not bare.strip() or bare[0] in "#;":
            continue
        end, ambiguous = line.start(2) + len(bare), 0
        if options and options[-1].name and not mysql:
            last = options[-1]
            continues = _continues(value, bare, is_deeper=len(indent) > len(last.indent))
            if continues and previous == number - 1:
                last.end, last.after, previous = end, line.end(), number
                value = bare if value.endswith("\\") else value
                continue
            if continues is not False:
                last.ambiguous_line = ambiguous = number
        if bare[0] == "!":  # a directive or a comment, since it continues no value
            continue
        if bare[0] == "[":
            if "]" not in bare:
                raise ValueError(f"line {number} is not valid INI")
            section, name, value = bare[1 : bare.index("]")].strip().lower(), "", ""
        else:
            name, value, comment = _split(bare, mysql=mysql)
            end -= len(comment)
        options.append(Option(section, name, indent, line.start(2), end, line.end(), ambiguous))
        previous = number
        if not mysql and bare.count('"') % 2:  # PHP allows line breaks inside quotes
            for quoted in options[open_quote:] if open_quote is not None else ():
                quoted.ambiguous_line = number
            open_quote = len(options) - 1 if open_quote is None and value[:1] == '"' else None
    return options


def _split(line: str, *, mysql: bool) -> tuple[str, str, str]:
    """Return the name, value and inline comment of an option's first line."""
    if mysql:
        commented = _MYSQL_COMMENTED.fullmatch(line)
    else:
        commented = _COMMENTED.fullmatch(_SEPARATOR.split(line, maxsplit=1)[-1])
    comment = commented[1] if commented else ""
    name, *value = _SEPARATOR.split(line.removesuffix(comment), maxsplit=1)
    return name.strip(), "".join(value).strip(), comment


def _continues(value: str, line: str, *, is_deeper: bool) -> bool | None:
    """Return whether `line` continues the preceding value, or None if INI dialects disagree."""
    is_open = is_deeper and value[-1:] in ("", ",", "\\")
    if _HEADER.fullmatch(line):
        return None if is_open else False
    if line[0] == "!" and not is_open:
        return False
    is_option, has_value = bool(_OPTION.match(line)), bool(_SEPARATOR.search(line))
    # In Shift-JIS and Big5, the second byte of a character may be that of a backslash.
    is_literal = _WINDOWS_PATH.fullmatch(value) or not value[-2:].isascii()
    if value.endswith("\\") and not (is_literal and is_option):
        is_marked = value[-2:-1] in " \t,"
        return True if not is_option or (is_marked and (is_deeper or not has_value)) else None
    if not is_deeper:
        return False
    if not value or value.endswith(","):
        return None if is_option and has_value else True
    return False if has_value and is_option else None
