"""Suggests a corrected command line when the user gave a value without its option name.

The suggestion is only shown and never run, because it is a guess. For example, `rollback 3` could
mean revision 3, or three revisions back.
"""

import shlex
from collections.abc import Sequence

import click

from clusterctl.cli.grammar import operands

_OPTION_OF_EXTRA_WORD = {
    "rollback": "--to",
    "move": "--to",
    "start": "--to",
    "simulate": "--kill",
    "rehearse": "--kill",
}


def corrected(error: click.UsageError, argv: Sequence[str]) -> str:
    """Return a corrected command line to suggest, or "" if no correction is known."""
    ctx = error.ctx
    if ctx is None or ctx.parent is not ctx.find_root():
        return ""
    places = list(operands(argv, [*ctx.find_root().command.params, *ctx.command.params]))[1:]

    def line(place: int, *words: str) -> str:
        return shlex.join(("clusterctl", *argv[:place], *words, *argv[place + 1 :]))

    option = _OPTION_OF_EXTRA_WORD.get(ctx.info_name or "")
    expected = sum(isinstance(param, click.Argument) for param in ctx.command.params)
    is_extra = type(error) is click.UsageError and len(places) == expected + 1
    if option and is_extra and option not in argv:
        return line(places[-1], option, argv[places[-1]])
    return ""
