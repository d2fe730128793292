"""Finds the command line that was meant by one that lacks a kind or the name of an option.

It is only shown, never run: `rollback 3` could also mean three revisions back.
"""

import asyncio
import shlex
from collections.abc import Iterator, Sequence

import click

from clusterctl.cli.completion import read_refs
from clusterctl.client.connection import CliContext
from clusterctl.client.objects import NoKind

_OPTION_OF_EXTRA_WORD = {
    "rollback": "--to",
    "move": "--to",
    "start": "--to",
    "simulate": "--kill",
    "rehearse": "--kill",
}


def corrected(error: click.UsageError, argv: Sequence[str], cli: CliContext) -> str:
    """Return the line to type instead, or "" if none is known."""
    ctx = error.ctx
    if ctx is None or ctx.parent is not ctx.find_root():
        return ""
    places = list(_operands(argv, [*ctx.find_root().command.params, *ctx.command.params]))[1:]

    def line(place: int, *words: str) -> str:
        return shlex.join(("clusterctl", *argv[:place], *words, *argv[place + 1 :]))

    if isinstance(cause := error.__cause__, NoKind):
        if [argv[place] for place in places] != [cause.word]:
            return ""
        found = (ref for ref in asyncio.run(read_refs(cli)) if ref.name == cause.word)
        return ", or ".join(line(places[0], ref.short) for ref in found)
    option = _OPTION_OF_EXTRA_WORD.get(ctx.info_name or "")
    expected = sum(isinstance(param, click.Argument) for param in ctx.command.params)
    is_extra = type(error) is click.UsageError and len(places) == expected + 1
    if option and is_extra and option not in argv:
        return line(places[-1], option, argv[places[-1]])
    return ""


def _operands(argv: Sequence[str], params: Sequence[click.Parameter]) -> Iterator[int]:
    """Yield the places of the words that are neither options nor their values."""
    options = (one for one in params if isinstance(one, click.Option) and not one.is_flag)
    with_value = {name for option in options for name in option.opts}
    words = enumerate(argv)
    for place, word in words:
        if word in with_value:
            next(words, None)
        elif not word.startswith("-"):
            yield place
