"""`operation`: lists operations, and cancels an operation that has not started yet."""

import asyncio
import json

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OPERATION
from clusterctl.cli.operations import OperationOptions, act, operation_options
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref
from clusterctl.render.rows import document, headers, row
from clusterctl.text.table import table
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from reconciler.decide.operations.steps import CLOSED


@click.group()
def command() -> None:
    """List unfinished operations, such as moves, starts and fences, or cancel one."""


@command.command("list", cls=ClusterCommand)
@click.option(
    "--all", "all_", is_flag=True, help="Include operations that finished within the last hour."
)
@output_option("text", "json")
@click.pass_obj
def list_(cli: CliContext, all_: bool, output: str) -> ExitCode:
    """List operations, oldest first."""

    async def work() -> ClusterState:
        async with connected(cli) as connection:
            return await read_cluster_state(connection)

    cluster = asyncio.run(work())
    known = cluster.records.operations
    refs = [
        Ref("Operation", name) for name in sorted(known) if all_ or known[name].phase not in CLOSED
    ]
    if output == "json":
        click.echo(json.dumps([document(cluster, ref) for ref in refs], indent=2))
        return ExitCode.DONE
    rows = [row(cluster, ref, cli.style, wide=True) for ref in refs]
    for line in table(headers(cluster, "Operation", wide=True), rows):
        click.echo(cli.style.plain(line))
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.argument("operation", type=OPERATION, metavar="ID")
@operation_options
@click.pass_obj
def cancel(cli: CliContext, operation: str, options: OperationOptions) -> ExitCode:
    """Cancel the operation ID, if it has not started yet."""
    return act(cli, "cancel", Ref("Operation", operation), options)
