"""Defines the global options, which every command accepts before or after its name.

Their values are stored in the `CliContext`.
"""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

import click

from clusterctl.cli.grammar import aliased_option, possible_name, spellings, with_joined_kind
from clusterctl.cli.lookup import is_object_name
from clusterctl.cli.terminal import output_of
from clusterctl.client.connection import CliContext
from clusterctl.client.failure import UsageError

_TYPED = "clusterctl.typed_arguments"


class Seconds(click.ParamType[float]):
    """A duration such as `30s`, `5m` or `1h30m`; a bare number is in seconds."""

    name = "duration"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        if isinstance(value, int | float):
            return float(value)
        from specs.scalars import parse_duration

        try:
            return float(value) if value.replace(".", "", 1).isdigit() else parse_duration(value)
        except ValueError as error:
            self.fail(str(error), param, ctx)


SECONDS = Seconds()


def _choose(field: str) -> Callable[[click.Context, click.Parameter, Any], None]:
    """Return a click callback that stores an option's value in `CliContext.choice`."""

    def callback(ctx: click.Context, param: click.Parameter, value: Any) -> None:  # noqa: ARG001
        context = ctx.find_object(CliContext)
        if value is not None and context is not None:
            context.choice = replace(context.choice, **{field: value})

    return callback


def _switch(field: str) -> Callable[[click.Context, click.Parameter, Any], None]:
    """Return a callback that sets a flag of `CliContext`."""

    def callback(ctx: click.Context, param: click.Parameter, value: bool) -> None:  # noqa: ARG001
        context = ctx.find_object(CliContext)
        if value and context is not None:
            setattr(context, field, True)

    return callback


def global_options(*, top: bool) -> list[click.Parameter]:
    """Return the global options.

    With `top`, they are for the program itself and also read environment variables. Otherwise they
    are for a command, and are hidden to keep the command's help short.
    """

    def option(names: list[str], env: str, field: str, text: str, **extra: Any) -> click.Option:
        return click.Option(
            names,
            envvar=env if top else None,
            callback=_choose(field),
            expose_value=False,
            hidden=not top,
            help=text,
            **extra,
        )

    def flag(names: list[str], env: str, field: str, text: str) -> click.Option:
        return click.Option(
            names,
            envvar=env if top else None,
            is_flag=True,
            callback=_switch(field),
            expose_value=False,
            hidden=not top,
            help=text,
        )

    options: list[click.Parameter] = [
        option(
            ["--endpoints"],
            "CLUSTERCTL_ENDPOINTS",
            "endpoints",
            "Endpoints of the store, separated by commas (CLUSTERCTL_ENDPOINTS).",
            metavar="URLS",
        ),
        option(
            ["--cluster"],
            "CLUSTERCTL_CLUSTER",
            "cluster",
            "Name of the cluster (CLUSTERCTL_CLUSTER).",
            metavar="NAME",
        ),
        option(
            ["--context"],
            "CLUSTERCTL_CONTEXT",
            "context",
            "File that names the cluster, its endpoints and the certificates (CLUSTERCTL_CONTEXT;"
            " default /etc/clusterctl/context.yaml).",
            metavar="FILE",
        ),
        flag(["--no-color"], "CLUSTERCTL_NO_COLOR", "no_color", "Disable colours (also NO_COLOR)."),
        flag(["--ascii"], "CLUSTERCTL_ASCII", "ascii_only", "Use only ASCII symbols."),
        flag(["--debug"], "CLUSTERCTL_DEBUG", "debug", "Show details of an internal error."),
    ]
    # A command with a --timeout of its own (how long it waits for a result) keeps that one.
    options.append(
        option(
            ["--timeout"],
            "CLUSTERCTL_TIMEOUT",
            "timeout_s",
            "Timeout for each request to the store (default 5s).",
            type=SECONDS,
            metavar="DURATION",
        )
    )
    return options


@contextmanager
def _usage_of(ctx: click.Context) -> Iterator[None]:
    """Catch a `UsageError` and attach the current command, so that its --help is suggested."""
    try:
        yield
    except UsageError as error:
        raise click.UsageError(error.message, ctx) from error


class ClusterCommand(click.Command):
    """A command that also takes the global options after its name."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        taken = {name for param in self.params for name in spellings(param)}
        for option in global_options(top=False):
            if not taken & set(option.opts):
                self.params.append(option)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        ctx.meta[_TYPED] = list(args)
        with _usage_of(ctx):
            return super().parse_args(ctx, with_joined_kind(args, self.params))

    def get_short_help_str(self, limit: int = 45) -> str:  # noqa: ARG002
        """Return the first sentence of the help in full, without click's truncation."""
        return super().get_short_help_str(sys.maxsize)

    def invoke(self, ctx: click.Context) -> Any:
        context = ctx.find_object(CliContext)
        ascii_only = context is not None and context.ascii_only
        with output_of(ctx, ascii_only=ascii_only), _usage_of(ctx):
            # The store is known only now, after the global options were parsed.
            typed = ctx.meta.get(_TYPED, [])
            kind, word = possible_name(typed, self.params)
            if word and context is not None and is_object_name(context, kind, word):
                literal = click.Context(self, ctx.parent, ctx.info_name, context)
                super().parse_args(literal, list(typed))
                ctx.params = literal.params
            return super().invoke(ctx)


def timeout_option(name: str, default_s: float, text: str, *aliases: str) -> Callable[[Any], Any]:
    """Return the `--timeout` option for a command that waits for a result.

    Earlier releases treated `--timeout` on these commands as the global option, and scripts pass a
    few seconds to limit each request to the store. Such a value must not interrupt a stop or a
    join. Therefore `--timeout` keeps its old meaning, and can only lengthen the wait.
    `--wait-timeout` and its `aliases` set the exact waiting time.
    """

    def remember(ctx: click.Context, param: click.Parameter, seconds: float | None) -> None:
        _choose("timeout_s")(ctx, param, seconds)
        ctx.meta[__name__] = seconds or 0.0

    def wait_s(ctx: click.Context, _param: click.Parameter, seconds: float | None) -> float:
        return max(default_s, ctx.meta.get(__name__, 0.0)) if seconds is None else seconds

    shown = click.option(
        "--timeout",
        type=SECONDS,
        is_eager=True,
        expose_value=False,
        callback=remember,
        help=f"{text} (default {default_s:.0f}s). A lower value does not shorten the wait, but "
        "limits each request to the store; to wait less, use --wait-timeout.",
    )
    exact = aliased_option(
        "--wait-timeout", name, aliases=aliases, type=SECONDS, hidden=True, callback=wait_s
    )
    return lambda command: shown(exact(command))


def output_option(*formats: str) -> Callable[[Any], Any]:
    """Return the option `-o`. The first format is the default."""
    return click.option(
        "-o",
        "--output",
        type=click.Choice(formats),
        default=formats[0],
        show_default=True,
        help="Output format.",
    )
