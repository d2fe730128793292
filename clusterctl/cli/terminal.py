"""Translates what a command prints, if CLUSTERCTL_LANG asks for another language.

Commands print English text. While a command runs, its standard output and standard error are
translated line by line. The locale alone does not enable translation, because scripts that parse
the English output inherit the locale too, and may even run on a terminal (`ssh -t`, expect).
"""

import os
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, redirect_stderr, redirect_stdout

import click

from clusterctl.language import ENGLISH, current_language, language_of, use_language
from clusterctl.text.translating import Translating, forget_verbatim

VARIABLE = "CLUSTERCTL_LANG"
_LOCALE_VARIABLES = ("LC_ALL", "LC_MESSAGES", "LANG")
_FORMATS_FOR_PROGRAMS = ("json", "yaml", "name")
# These print data, or lay out and translate their screen themselves.
_OWN_OUTPUT = ("completion", "demo", "explain", "lab", "logs", "schema", "top")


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
    """Translate help texts and standard error while one command runs."""
    if (tag := chosen_language()) == ENGLISH or sys.stderr is None:
        yield
        return
    from clusterctl.cli.translated_help import translated_help

    with use_language(tag), translated_help(), redirect_stderr(Translating(sys.stderr)):
        yield
    forget_verbatim()


def output_of(ctx: click.Context, *, ascii_only: bool) -> AbstractContextManager[object]:
    """Return a context manager that translates a command's human-readable output."""
    command = ctx.command_path.partition(" ")[2]
    for_programs = ctx.params.get("output") in _FORMATS_FOR_PROGRAMS or ctx.params.get("check")
    if for_programs or ascii_only or current_language() == ENGLISH:
        return use_language(ENGLISH)
    own = any(f"{command} ".startswith(f"{name} ") for name in _OWN_OUTPUT)
    return redirect_stdout(sys.stdout if own else Translating(sys.stdout))
