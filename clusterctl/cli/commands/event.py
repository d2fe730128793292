"""`event post`: lets an external monitor or a script post a message or a failure to the cluster."""

import asyncio
import json

import click

from clusterctl.actions.operations import who
from clusterctl.actions.posting import parse_post, post, post_json
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import GROUP, MONITOR, SERVER
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.render.events import event_line
from reconciler.decide.records import EventRecord


@click.group()
def command() -> None:
    """Post an event to the cluster.

    To list events, use `clusterctl events`.
    """


@command.command("post", cls=ClusterCommand)
@click.argument("message", default="")
@click.option(
    "--monitor",
    type=MONITOR,
    metavar="NAME",
    help="Report a failure of this monitor, which must be of type external.",
)
@click.option("--clear", is_flag=True, help="Clear the monitor's failure.")
@click.option(
    "--server",
    type=SERVER,
    metavar="NAME",
    help="Server that the event concerns (default: the one that runs the target).",
)
@click.option("--group", type=GROUP, metavar="NAME", help="Group that the message concerns.")
@click.option(
    "--severity",
    type=click.Choice(("info", "warning", "error")),
    help="Severity of the message (default: info).",
)
@output_option("text", "json")
@click.pass_obj
def post_command(cli: CliContext, /, output: str, **fields: object) -> ExitCode:
    """Post MESSAGE as an event.

    With --monitor, this reports a failure and triggers the monitor's recovery.
    """
    given = parse_post(json.dumps(fields))

    async def work() -> EventRecord:
        async with connected(cli) as connection:
            return await post(connection, cli.types(), given, who())

    event = asyncio.run(work())
    if output == "json":
        click.echo(json.dumps(post_json(event), indent=2))
    else:
        click.echo(cli.style.plain(event_line(event, cli.style)))
    return ExitCode.DONE
