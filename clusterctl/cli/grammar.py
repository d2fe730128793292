"""Defines the syntax that all commands share: object names and common options.

An object is written `web`, `group/web` or `group web`. Spellings of earlier releases remain as
aliases, which neither the help nor the completion shows.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import click
from click.shell_completion import CompletionItem
from click.types import StringParamType

from clusterctl.cli.completion import object_names
from clusterctl.client.connection import CliContext
from clusterctl.client.objects import KINDS

_NAME = re.compile(r"[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?")
_VERSION = re.compile(r"v?\d+")


class AliasedOption(click.Option):
    """An option that also accepts the hidden spellings in `aliases`."""

    def __init__(self, *args: Any, aliases: Sequence[str], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.aliases = tuple(aliases)

    def add_to_parser(self, parser: Any, ctx: click.Context) -> None:
        shown, self.opts = self.opts, [*self.opts, *self.aliases]
        try:
            super().add_to_parser(parser, ctx)
        finally:
            self.opts = shown


def spellings(param: click.Parameter) -> tuple[str, ...]:
    """Return all names of a parameter, including the hidden ones."""
    return (*param.opts, *param.secondary_opts, *getattr(param, "aliases", ()))


def aliased_option(*names: str, aliases: Sequence[str], **more: Any) -> Callable[[Any], Any]:
    return click.option(*names, cls=AliasedOption, aliases=aliases, **more)


def reason_option(name: str, text: str, **more: Any) -> Callable[[Any], Any]:
    """Return the `--reason` option. Its value is passed to the command as the parameter `name`."""
    old = ("--why", "--message")
    return aliased_option(
        "--reason", name, aliases=old, default="", metavar="TEXT", help=text, **more
    )


def watch_option(name: str, text: str) -> Callable[[Any], Any]:
    """Return the `-w`/`--watch` option.

    Its value is passed to the command as the parameter `name`.
    """
    old = ("-f", "--follow")
    return aliased_option("-w", "--watch", name, aliases=old, is_flag=True, help=text)


class ObjectName(StringParamType):
    """A parameter type for the name of a cluster object.

    If `kind` is set, the command receives the name without its kind. Otherwise the command receives
    `KIND/NAME` or `NAME`, whichever the user typed. `cli.lookup` finds the kind for a plain `NAME`.
    """

    def __init__(self, kind: str | None = None) -> None:
        self.kind = kind

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        word, slash, name = str(value).partition("/")
        if self.kind is None or not slash:
            return str(value)
        if not name or word.lower() not in KINDS[self.kind]:
            self.fail(f"expected a {self.kind.lower()}, not {value}", param, ctx)
        return name

    def is_kind(self, word: str, *, abbreviated: bool) -> bool:
        """Return whether the word names a kind that this parameter accepts."""
        kinds = [KINDS[self.kind]] if self.kind else KINDS.values()
        return any(word.lower() in (words if abbreviated else words[:2]) for words in kinds)

    def shell_complete(
        self,
        ctx: click.Context,
        param: click.Parameter,  # noqa: ARG002
        incomplete: str,
    ) -> list[CompletionItem]:
        return object_names(ctx.ensure_object(CliContext), self.kind, incomplete)


OBJECT = ObjectName()
GROUP = ObjectName("Group")
MONITOR = ObjectName("Monitor")
NOTIFIER = ObjectName("Notifier")
OPERATION = ObjectName("Operation")
RESOURCE = ObjectName("Resource")
SERVER = ObjectName("Server")


def operands(args: Sequence[str], params: Sequence[click.Parameter]) -> Iterator[int]:
    """Yield the positions of the words that are neither options nor their values."""
    options = (one for one in params if isinstance(one, click.Option) and not one.is_flag)
    with_value = {name for option in options for name in spellings(option)}
    words = enumerate(args)
    for position, word in words:
        if word in with_value:
            next(words, None)
        elif not word.startswith("-"):
            yield position


def possible_name(args: list[str], params: Sequence[click.Parameter]) -> tuple[str | None, str]:
    """Return (accepted kind, word) if the word that was joined as a kind may also be a name.

    Only a list of objects is ambiguous: `fence test server n2` may name two servers. Otherwise the
    word is "".
    """
    first = next((one for one in params if isinstance(one, click.Argument)), None)
    if first is None or first.nargs != -1 or not isinstance(first.type, ObjectName):
        return None, ""
    is_joined = with_joined_kind(args, params) != args
    return first.type.kind, args[next(operands(args, params))] if is_joined else ""


def with_joined_kind(args: list[str], params: Sequence[click.Parameter]) -> list[str]:
    """Rewrite the two arguments `group web` as the single argument `group/web`.

    An object may itself be called `group` or `res`. Therefore the two words are not joined if the
    command needs the second word as a separate argument.
    """
    arguments = [one for one in params if isinstance(one, click.Argument)]
    positions = list(operands(args, params))
    if not arguments or len(positions) <= max(1, sum(one.required for one in arguments)):
        return args
    accepted, is_list = arguments[0].type, arguments[0].nargs == -1
    kind, name = args[positions[0]], args[positions[1]]
    if not isinstance(accepted, ObjectName) or not accepted.is_kind(kind, abbreviated=not is_list):
        return args
    if not _NAME.fullmatch(name) or (len(arguments) > 1 and _VERSION.fullmatch(name)):
        return args
    names = [at for at in positions[1 : None if is_list else 2] if "/" not in args[at]]
    joined = [f"{kind}/{word}" if at in names else word for at, word in enumerate(args)]
    return joined[: positions[0]] + joined[positions[0] + 1 :]
