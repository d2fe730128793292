"""Measures, pads and wraps text by the columns that it takes on a terminal."""

import re
import unicodedata

from clusterctl.text.style import unstyle

# Japanese and Chinese break after any character, but not before closing punctuation.
_UNBREAKABLE = r" *[\uff08\u300c]*(?:[!-~]+|\S)[\u3001\u3002\u300d\u30fc\uff09\uff0c\uff1a\uff1b]*"


def width(text: str) -> int:
    """Return the columns that the text takes on a terminal. Colour codes take none."""
    return sum(
        0 if unicodedata.combining(c) else 2 if unicodedata.east_asian_width(c) in "WF" else 1
        for c in unstyle(text)
    )


def padded(text: str, columns: int) -> str:
    return text + " " * (columns - width(text))


def wrapped(text: str, columns: int, first: str = "", later: str = "") -> list[str]:
    """Wrap a paragraph to `columns`, and return its lines.

    `first` is the prefix of the first line, and `later` is the prefix of the other lines.
    """
    lines = [first]
    for piece in re.findall(_UNBREAKABLE, text):
        if lines != [first] and width(lines[-1] + piece) > columns:
            lines.append(later + piece.lstrip())
        else:
            lines[-1] += piece
    return lines
