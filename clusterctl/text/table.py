"""Prints aligned tables. Colours and wide characters do not disturb the columns."""

from collections.abc import Collection, Iterable, Sequence

from clusterctl.language import translated
from clusterctl.text.columns import padded, width
from clusterctl.text.translating import phrases, verbatim

GAP = "  "
# These columns hold our own words. The others hold names, numbers, or what somebody else wrote.
_TRANSLATED_COLUMNS = frozenset(
    {"REASON", "CAUSE", "RESULT", "WHAT", "NEXT", "DETAIL", "STATE", "STORE", "OUTAGE"}
    | {"LAST FENCE", "LAST DRILL", "RECORD", "DATA", "CONNECTION", "BEHIND", "SEEN AS", "HOLD"}
)


def table(
    headers: Sequence[str], rows: Iterable[Sequence[str]], *, untranslated: Collection[str] = ()
) -> list[str]:
    """Return the lines of a table, headers first. Each row has a cell for each header.

    Line breaks and control characters inside a cell become blanks.
    """
    ours = [header in _TRANSLATED_COLUMNS and header not in untranslated for header in headers]
    cells = [list(map(translated, headers)), *(list(map(_cell, row, ours)) for row in rows)]
    widths = [max(width(row[index]) for row in cells) for index in range(len(headers))]
    return [verbatim(GAP.join(map(padded, row, widths)).rstrip()) for row in cells]


def _cell(text: str, ours: bool) -> str:
    line = _one_line(text)
    if not ours:
        return line
    return phrases(line) if " " in line else translated(line)


def clean(text: str) -> str:
    """Remove control characters from untrusted text, since a terminal would interpret them."""
    return "".join(c if c.isprintable() else " " for c in text)


def _one_line(cell: str) -> str:
    # Keep our own colours. `clean` has removed the escapes from all texts from elsewhere.
    return "".join(c if c.isprintable() or c == "\x1b" else " " for c in cell) or "-"


def age(seconds: float) -> str:
    """Return an age in its largest unit: `12s`, `3m`, `4h`, `12d`.

    A negative age, which comes from clocks that differ, is shown as `0s`.
    """
    for size, unit in ((86400, "d"), (3600, "h"), (60, "m")):
        if seconds >= size:
            return f"{int(seconds // size)}{unit}"
    return f"{max(0, int(seconds))}s"


def since(wall: float, now_wall: float) -> str:
    """Return the time elapsed since the timestamp `wall`, such as `3m`, or `-` if it is unknown."""
    return age(now_wall - wall) if wall else "-"
