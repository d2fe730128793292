"""`fence`: powers servers off and on, confirms that a server is off, and tests fence devices."""

import asyncio
import functools
import json
import sys
from typing import Any

import click

from clusterctl.actions.fencing import (
    check_level,
    switch_on,
)
from clusterctl.actions.local_fence import fence_locally
from clusterctl.actions.operations import require
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import SERVER
from clusterctl.cli.operations import OperationOptions, act, conclude, operate, operation_options
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.local_pair import PairWithoutQuorum, or_local_pair
from clusterctl.client.objects import Ref
from clusterctl.render.rows import drill_words, reason_of
from clusterctl.text.style import Style
from clusterctl.text.table import age, clean, table
from clusterctl.views.cluster_state import read_cluster_state, read_run
from clusterctl.views.server import ServerView
from reconciler.decide.fencing.drills import LEVEL_FEATURE
from reconciler.decide.pair.files import RequestKind
from reconciler.decide.records import OperationKind

DRILL_WAIT_S = 1200.0
"""How long to wait for a fence drill. A large server takes many minutes to boot."""


class _FenceCommands(click.Group):
    """Treats `fence SERVER` as `fence off SERVER`, unless SERVER is the name of a subcommand."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if args and not args[0].startswith("-") and args[0] not in self.commands:
            args = ["off", *args]
        return super().resolve_command(ctx, args)


@click.group(cls=_FenceCommands)
def command() -> None:
    """Fence a server (fence SERVER --yes-i-mean SERVER), or test its fence device."""


def _confirmed_name(server: str, said: str | None, what: str) -> str:
    """Return the server's name if the user has confirmed it. Otherwise raise `Failure` (exit 5)."""
    name = server
    if said is None and sys.stdin.isatty():
        said = click.prompt(f"{what} Type the server's name to continue", err=True)
    if said != name:
        text = f"refused: {what} Confirm by repeating its name with --yes-i-mean {name}"
        raise Failure(text, ExitCode.REFUSED)
    return name


def _fence(cli: CliContext, kind: RequestKind, server: str, options: OperationOptions) -> ExitCode:
    """Send the request to the coordinator, or to this server's agent if a pair has no quorum."""
    verb = "fence" if kind is RequestKind.FENCE else "fence-confirm"
    try:
        with or_local_pair(cli):
            return act(cli, verb, Ref("Server", server), options)
    except PairWithoutQuorum as error:
        pair = error.pair
    # Even with --no-wait: there is no store in which the result could be looked up later.
    done = asyncio.run(fence_locally(cli, pair, kind, server, options.why, options.timeout_s))
    return conclude(done, options.output, cli)


@command.command(cls=ClusterCommand)
@click.argument("server", type=SERVER)
@click.option(
    "--yes-i-mean", "said", metavar="SERVER", help="Confirm by repeating the server's name."
)
@operation_options
@click.pass_obj
def off(cli: CliContext, server: str, said: str | None, options: OperationOptions) -> ExitCode:
    """Power off SERVER through its fence device, and verify that it is off.

    SERVER stays off until `clusterctl fence on SERVER`, regardless of its afterFence setting. If a
    pair has no quorum, run this as root on the other server; it then always waits for the result.
    """
    name = _confirmed_name(server, said, f"This powers {server} off immediately.")
    return _fence(cli, RequestKind.FENCE, name, options)


@command.command(cls=ClusterCommand)
@click.argument("server", type=SERVER)
@click.pass_obj
def on(cli: CliContext, server: str) -> ExitCode:
    """Power on SERVER through its fence device, from this machine.

    The device's password must be on this machine, at the location given by passwordFrom. A server
    that is already on is not affected. This is refused while SERVER is being fenced.
    """
    name = server

    async def work() -> str:
        async with connected(cli) as connection:
            await require(connection, Ref("Server", name))
            cluster = await read_cluster_state(connection, ("Server",), cli.types())
        return await switch_on(cli.types(), cli.clock, cluster, name)

    click.echo(cli.style.plain(cli.style.mark("ok", asyncio.run(work()))))
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.argument("server", type=SERVER)
@click.option(
    "--yes-i-mean", "said", metavar="SERVER", help="Confirm by repeating the server's name."
)
@operation_options
@click.pass_obj
def confirm(cli: CliContext, server: str, said: str | None, options: OperationOptions) -> ExitCode:
    """Confirm that SERVER is powered off, if its fence device cannot verify that.

    If the server is still running, two servers will run the same group, and data may be lost. This
    is refused while the server sends heartbeats, has a store session, or responds on one of its
    addresses. If a pair has no quorum, run this as root on the surviving server; it then always
    waits for the result.
    """
    what = f"You confirm that the power of {server} is off."
    name = _confirmed_name(server, said, what)
    return _fence(cli, RequestKind.CONFIRM, name, options)


@command.command(cls=ClusterCommand)
@click.argument("server", type=SERVER)
@click.option(
    "--yes-i-mean", "said", metavar="SERVER", help="Confirm by repeating the server's name."
)
@click.option(
    "--level",
    type=click.IntRange(min=0),
    metavar="N",
    help="Use only this fence level, counted from 0 (default: the first one that works).",
)
@functools.partial(operation_options, wait_s=DRILL_WAIT_S)
@click.pass_obj
def drill(
    cli: CliContext, server: str, said: str | None, level: int | None, options: OperationOptions
) -> ExitCode:
    """Power SERVER off and on again, to verify that fencing works.

    SERVER must be drained, and stays drained. The other servers fence it as they would after a
    failure. They always power it on again, even if the fence fails or this command is interrupted.
    Without the store, a pair uses only fence levels that have passed a drill.
    """
    name = _confirmed_name(server, said, f"This powers {server} off and on again.")
    if level is not None:
        asyncio.run(_require_drills_by_level(cli))
    return operate(cli, OperationKind.FENCE_DRILL, Ref("Server", name), options, level=level)


async def _require_drills_by_level(cli: CliContext) -> None:
    """Refuse beside an agent that would ignore the level. Any agent may become the coordinator."""
    async with connected(cli) as connection:
        sessions = (await read_run(connection)).sessions
    if older := sorted(name for name, one in sessions.items() if LEVEL_FEATURE not in one.features):
        text = f"refused: the agent on {', '.join(older)} is too old for --level; upgrade it first"
        raise Failure(text, ExitCode.REFUSED, "clusterctl agent status")


@command.command(cls=ClusterCommand)
@click.argument("servers", type=SERVER, nargs=-1, metavar="[SERVER]...")
@output_option("text", "json")
@click.pass_obj
def test(cli: CliContext, servers: tuple[str, ...], output: str) -> ExitCode:
    """Log in to the fence device of SERVER (default: all servers) from this machine.

    The power state is not changed. Exit 1 if a test fails. `fence status` shows the tests that the
    servers run automatically.
    """
    results = asyncio.run(_test(cli, list(servers)))
    if output == "json":
        click.echo(json.dumps(results, indent=2))
    else:
        for item in results:
            state = "ok" if item["ok"] else "failed"
            text = f"{item['server']} {item['type']} {clean(str(item['detail']))}"
            click.echo(cli.style.plain(cli.style.mark(state, text)))
    if not results:
        raise Failure("no server has a fence device in its spec", ExitCode.DIFFERENT)
    return ExitCode.DONE if all(item["ok"] for item in results) else ExitCode.DIFFERENT


async def _test(cli: CliContext, names: list[str]) -> list[dict[str, Any]]:
    async with connected(cli) as connection:
        for name in names:
            await require(connection, Ref("Server", name))
        cluster = await read_cluster_state(connection, ("Server",), cli.types())
    found = cluster.specs.servers if cluster.specs else {}
    results = []
    for name, server in found.items():
        if names and name not in names:
            continue
        levels = server.spec.fencing.levels if server.spec.fencing else ()
        if names and not levels:
            text = "the server has no fence device in its spec"
            results.append({"server": name, "type": "-", "ok": False, "detail": text})
        for number, level in enumerate(levels):
            results.append(await check_level(cli.types(), cli.clock, name, number, dict(level)))
    return results


@command.command(cls=ClusterCommand)
@output_option("text", "json")
@click.pass_obj
def status(cli: CliContext, output: str) -> ExitCode:
    """Show the results of each server's fence device tests, last fencing and last `fence drill`."""

    async def work() -> list[ServerView]:
        async with connected(cli) as connection:
            cluster = await read_cluster_state(connection, ("Server",), cli.types())
        return [cluster.server(ref.name) for ref in cluster.refs("Server")]

    views = asyncio.run(work())
    if output == "json":
        shown = [{"server": view.name, **view.to_json()["fencing"]} for view in views]
        click.echo(json.dumps(shown, indent=2))
        return ExitCode.DONE
    rows = [
        (*row, ",".join(map(str, view.drilled_levels)) or "-")
        for view in views
        for row in _rows(view, cli.style, cli.clock.wall())
    ]
    headers = ("SERVER", "DEVICE", "TESTED BY", "RESULT", "LAST FENCE", "LAST DRILL")
    for line in table((*headers, "DRILLED LEVELS"), rows):
        click.echo(cli.style.plain(line))
    return ExitCode.DONE


def _rows(view: ServerView, style: Style, wall: float) -> list[tuple[str, ...]]:
    last = view.last_fence
    fence = f"{last.outcome} by {last.executor}" if last else "-"
    if view.fence_in_progress:
        fence = style.mark("running", f"in progress, {clean(view.fence_in_progress)}")
    device = ",".join(view.fencing_levels) or "none"
    if not view.tests:
        nothing = style.mark("unknown", "not tested")
        return [(view.name, device, "-", nothing, fence, drill_words(view.last_drill, wall))]
    rows: list[tuple[str, ...]] = []
    drilled = drill_words(view.last_drill, wall)
    for test_view in view.tests:
        when = age(test_view.age_s) if test_view.age_s is not None else "?"
        state = "unknown" if not test_view.live else "ok" if test_view.test.ok else "failed"
        detail = reason_of((test_view.test.detail,))
        text = f"{detail}, {when} ago" + ("" if test_view.live else " (server is not online)")
        rows.append((view.name, device, test_view.by, style.mark(state, text), fence, drilled))
    return rows
