"""`event post`: lets an outside monitor or a script report something to the cluster."""

import asyncio
import json

import click

from clusterctl.actions.operations import who
from clusterctl.actions.posting import parse_post, post, post_json
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.render.events import event_line
from reconciler.decide.records import EventRecord


@click.group()
def command() -> None:
    """Report something to the cluster. `clusterctl events` shows what happened."""


@command.command("post", cls=ClusterCommand)
@click.argument("message", default="")
@click.option("--monitor", metavar="NAME", help="Let this monitor of type external fail.")
@click.option("--clear", is_flag=True, help="Take the monitor's failure back.")
@click.option("--server", metavar="NAME", help="The server; by default where the target runs.")
@click.option("--group", metavar="NAME", help="The group that a message is about.")
@click.option(
    "--severity",
    type=click.Choice(("info", "warning", "error")),
    help="Severity of a message; info by default.",
)
@output_option("text", "json")
@click.pass_obj
def post_command(cli: CliContext, /, output: str, **fields: object) -> ExitCode:
    """Post MESSAGE as an event. With --monitor it is a failure, and the monitor's recovery acts."""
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
