"""Defines the symbols and colours of states. Output remains readable without colours."""

import os
import re
import sys
from dataclasses import dataclass
from enum import Enum
from typing import IO

from clusterctl.language import translated


class Tone(Enum):
    """The categories of states. Each has a symbol, an ASCII symbol and an ANSI colour code."""

    OK = ("●", "[ok]", 32)  # green
    CHANGING = ("◐", "[..]", 34)  # blue
    WARNING = ("▲", "[!!]", 33)  # yellow
    FAILED = ("✖", "[XX]", 31)  # red
    STOPPED = ("○", "[--]", 90)  # grey
    UNKNOWN = ("?", "[??]", 35)  # magenta


_TONES = {
    Tone.OK: ("online", "active", "done", "ok", "healthy", "protected"),
    Tone.CHANGING: ("starting", "stopping", "recovering", "pending", "running"),
    Tone.WARNING: ("suspect", "partial", "warning", "degraded", "armed", "unprotected"),
    Tone.FAILED: ("failed", "blocked", "fenced", "lost", "critical", "faulty", "parked", "forked"),
    Tone.STOPPED: ("offline", "inactive"),
}
_TONE_OF = {word: tone for tone, words in _TONES.items() for word in words}


def tone_of(state: str) -> Tone:
    """Return the display category (symbol and colour) of a state.

    An unknown state is never green.
    """
    return _TONE_OF.get(state, Tone.UNKNOWN)


@dataclass(frozen=True, slots=True)
class Style:
    """Formats text with the colours and symbols that one output stream supports."""

    color: bool = False
    ascii_only: bool = False

    def paint(self, text: str, tone: Tone) -> str:
        return f"\x1b[{tone.value[2]}m{text}\x1b[0m" if self.color else text

    def mark(self, state: str, text: str | None = None) -> str:
        """Return the state with its mark, such as `● online`. `text` replaces the word."""
        tone = tone_of(state)
        shape = tone.value[1] if self.ascii_only else tone.value[0]
        return self.paint(f"{shape} {translated(text or state)}", tone)

    def plain(self, text: str) -> str:
        """Replace characters that an ASCII terminal cannot show."""
        if not self.ascii_only:
            return text
        return text.replace("→", "->").replace("·", "-").encode("ascii", "replace").decode()


def unstyle(text: str) -> str:
    """Return the text without ANSI escape sequences."""
    return re.sub(r"\x1b\[[;?0-9]*[a-zA-Z]", "", text)


def style_for(stream: IO[str], *, no_color: bool, ascii_only: bool) -> Style:
    """Return the style for a stream: colours only on a terminal, ASCII if it has no UTF-8."""
    terminal = stream.isatty() and os.environ.get("TERM") != "dumb"
    color = terminal and not no_color and not os.environ.get("NO_COLOR")
    encoding = (getattr(stream, "encoding", None) or sys.getdefaultencoding()).lower()
    return Style(color, ascii_only or "utf" not in encoding)
