"""Translates what a command prints, if CLUSTERCTL_LANG asks for another language.

Commands print English. While one runs, standard output and standard error translate it line by
line. The locale alone changes nothing, because scripts that read the English output run under it
too, also at a terminal (`ssh -t`, expect).
"""

import io
import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, redirect_stderr, redirect_stdout
from typing import TextIO

import click

from clusterctl.language import ENGLISH, current_language, language_of, translated, use_language

VARIABLE = "CLUSTERCTL_LANG"
_LOCALE_VARIABLES = ("LC_ALL", "LC_MESSAGES", "LANG")
_FORMATS_FOR_PROGRAMS = ("json", "yaml", "name")
# These print data, or lay out and translate their screen themselves.
_OWN_OUTPUT = ("completion", "demo", "explain", "lab", "logs", "schema", "top")
_CHANGED_VALUE = r" {4,}[-+~] | {8}"  # a line of `change_lines`, which quotes the user's specs
_CONTROLS = r"(\x1b\[[0-9;]*[A-Za-z]|\r)"

_finished: Counter[str] = Counter()


def chosen_language() -> str:
    """Return the language that the environment asks for, if the terminal can show it."""
    name = os.environ.get(VARIABLE) or ENGLISH
    if name == "auto":
        locale = next(filter(None, map(os.environ.get, _LOCALE_VARIABLES)), "")
        at_terminal = sys.stdout is not None and sys.stdout.isatty()
        name = (language_of(locale) if at_terminal else None) or ENGLISH
    tag = language_of(name)
    if tag is None:  # no reason to refuse a command that may be urgent
        click.echo(f"warning: {VARIABLE} is {name!r}; expected en, ja, zh or auto", err=True)
    encoding = getattr(sys.stdout, "encoding", None) or ""
    return tag if tag and "utf" in encoding.lower() else ENGLISH


@contextmanager
def in_chosen_language() -> Iterator[None]:
    """Translate help and standard error, for the run of one command line."""
    if (tag := chosen_language()) == ENGLISH or sys.stderr is None:
        yield
        return
    from clusterctl.cli.translated_help import translated_help

    with use_language(tag), translated_help(), redirect_stderr(_Translating(sys.stderr)):
        yield
    _finished.clear()


def output_of(ctx: click.Context, *, ascii_only: bool) -> AbstractContextManager[object]:
    """Return the context in which a command runs: what programs read is never translated."""
    command = ctx.command_path.partition(" ")[2]
    for_programs = ctx.params.get("output") in _FORMATS_FOR_PROGRAMS or ctx.params.get("check")
    if for_programs or ascii_only or current_language() == ENGLISH:
        return use_language(ENGLISH)
    own = any(f"{command} ".startswith(f"{name} ") for name in _OWN_OUTPUT)
    return redirect_stdout(sys.stdout if own else _Translating(sys.stdout))


def verbatim(line: str) -> str:
    """Return a line, and have it printed as it is: it is translated already, or it is not ours."""
    if isinstance(sys.stdout, _Translating):
        _finished[click.unstyle(line).strip()] += 1
    return line


def phrases(text: str) -> str:
    """Translate the parts of a line between its colours. A single word may be a name, and stays."""
    if current_language() == ENGLISH:
        return text
    return "".join(translated(part) if " " in part else part for part in re.split(_CONTROLS, text))


def _shown(line: str) -> str:
    plain = click.unstyle(line)
    if (key := plain.strip()) in _finished:
        _finished[key] -= 1
        if not _finished[key]:
            del _finished[key]
        return line
    return line if re.match(_CHANGED_VALUE, plain) else phrases(line)


class _Translating(io.TextIOBase):
    """A text stream that translates. It has no descriptor, so that prompts pass through it too."""

    encoding = "utf-8"

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        self._stream.write("\n".join(map(_shown, text.split("\n"))))
        return len(text)

    def flush(self) -> None:
        self._stream.flush()

    def close(self) -> None:
        """Leave the real stream to its owner."""

    def isatty(self) -> bool:
        return self._stream.isatty()
