"""Translates a text stream line by line; `clusterctl.cli.terminal` installs it."""

import io
import re
import sys
from collections import Counter
from typing import TextIO

from clusterctl.language import ENGLISH, current_language, translated
from clusterctl.text.style import unstyle

_CHANGED_VALUE = r" {4,}[-+~] | {8}"  # a line of `change_lines`, which quotes the user's specs
_CONTROLS = r"(\x1b\[[0-9;]*[A-Za-z]|\r)"
_finished: Counter[str] = Counter()


def verbatim(line: str) -> str:
    """Return a line, and mark it to be printed untranslated."""
    if isinstance(sys.stdout, Translating):
        _finished[unstyle(line).strip()] += 1
    return line


def forget_verbatim() -> None:
    _finished.clear()


def phrases(text: str) -> str:
    """Translate each part of a line between colour codes.

    A single word is left untranslated, because it may be a name.
    """
    if current_language() == ENGLISH:
        return text
    return "".join(translated(part) if " " in part else part for part in re.split(_CONTROLS, text))


def _shown(line: str) -> str:
    plain = unstyle(line)
    if (key := plain.strip()) in _finished:
        _finished[key] -= 1
        if not _finished[key]:
            del _finished[key]
        return line
    return line if re.match(_CHANGED_VALUE, plain) else phrases(line)


class Translating(io.TextIOBase):
    """A text stream that translates its output.

    It has no file descriptor, so that `input` also writes its prompts through this stream.
    """

    encoding = "utf-8"

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        self._stream.write("\n".join(map(_shown, text.split("\n"))))
        return len(text)

    def flush(self) -> None:
        self._stream.flush()

    def close(self) -> None:
        """Do nothing: the owner of the underlying stream closes it."""

    def isatty(self) -> bool:
        return self._stream.isatty()
