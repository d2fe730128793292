"""`agent`: shows all agents, and allows an agent to be stopped for maintenance."""

import asyncio
import json
import socket
from datetime import UTC, datetime

import click

from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.grammar import SERVER, aliased_option
from clusterctl.cli.operations import OperationOptions, operate, operation_options
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.text.table import clean, table
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.server import ServerView
from reconciler.decide.records import OperationKind

_SERVER = click.option(
    "--server", type=SERVER, metavar="NAME", help="Name of the server (default: this server)."
)


@click.group()
def command() -> None:
    """Show the agents, or allow one to be stopped for maintenance."""


def _named(server: str | None) -> Ref:
    return Ref("Server", (server or socket.gethostname().split(".")[0]))


@command.command(cls=ClusterCommand)
@aliased_option(
    "--for",
    "for_s",
    aliases=("--until",),
    type=SECONDS,
    required=True,
    metavar="DURATION",
    help="How long the agent may stay stopped, such as 10m; at most 4h.",
)
@_SERVER
@operation_options
@click.pass_obj
def hold(cli: CliContext, for_s: float, server: str | None, options: OperationOptions) -> ExitCode:
    """Put an agent on hold: allow it to stay stopped without triggering the dead-man timer.

    If the server is cut off during the hold, it keeps only the groups that no other server can take
    over. Even a short network outage freezes its other groups until the agent is back. The server
    receives no new groups, and is still fenced if its heartbeats stop. The hold expires
    automatically.
    """
    return operate(cli, OperationKind.HOLD, _named(server), options, for_s=for_s)


@command.command(cls=ClusterCommand)
@_SERVER
@operation_options
@click.pass_obj
def release(cli: CliContext, server: str | None, options: OperationOptions) -> ExitCode:
    """End `agent hold` early, so that the dead-man timer protects the server again."""
    return operate(cli, OperationKind.RELEASE_HOLD, _named(server), options)


@command.command(cls=ClusterCommand)
@click.argument("server", type=SERVER, required=False)
@output_option("text", "json")
@click.pass_obj
def status(cli: CliContext, server: str | None, output: str) -> ExitCode:
    """Show each agent's connection state and version, and any `agent hold` in effect."""

    async def work() -> ClusterState:
        async with connected(cli) as connection:
            return await read_cluster_state(connection)

    cluster = asyncio.run(work())
    names = [ref.name for ref in cluster.refs("Server")]
    wanted = server
    if wanted is not None and wanted not in names:
        raise Failure(
            f"there is no server/{wanted}", ExitCode.USAGE, "clusterctl agent status"
        ) from None
    views = [cluster.server(name) for name in names if wanted in (None, name)]
    if output == "json":
        click.echo(json.dumps([_json(cluster, view) for view in views], indent=2))
        return ExitCode.DONE
    for line in table(
        ("SERVER", "AGENT", "VERSION", "HOLD", "BY", "WHY"),
        [_row(cluster, view, cli) for view in views],
    ):
        click.echo(cli.style.plain(line))
    return ExitCode.DONE


def _row(cluster: ClusterState, view: ServerView, cli: CliContext) -> tuple[str, ...]:
    here = view.name in cluster.records.sessions
    agent = cli.style.mark("ok" if here else "inactive", "here" if here else "away")
    hold_ = view.hold
    if hold_ is None:
        return (view.name, agent, view.version or "-", "-", "-", "-")
    until = datetime.fromtimestamp(hold_.until_wall, UTC).strftime("until %H:%M:%S UTC")
    word = until if hold_.in_force else f"asked {until}"
    return (view.name, agent, view.version or "-", word, clean(hold_.who), clean(hold_.why) or "-")


def _json(cluster: ClusterState, view: ServerView) -> dict[str, object]:
    return {
        "server": view.name,
        "agent": view.name in cluster.records.sessions,
        "version": view.version,
        "hold": view.hold_json(),
    }
