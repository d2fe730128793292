"""`operation`: lists operations, and cancels one that has not begun."""

import asyncio
import json

import click

from clusterctl.actions.operations import request
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.operations import OperationOptions, carry_out, operation_options
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.render.rows import document, headers, row
from clusterctl.text.table import table
from clusterctl.views.cluster_state import ClusterState, read_cluster_state, read_run
from reconciler.decide.operations.steps import CLOSED
from reconciler.decide.records import OperationKind
from specs.errors import nearest


@click.group()
def command() -> None:
    """List operations (move, start, stop, fence ...) that have not ended, or cancel one."""


@command.command("list", cls=ClusterCommand)
@click.option("--all", "all_", is_flag=True, help="Include those that ended within the last hour.")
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
    for line in table(headers("Operation", wide=True), rows):
        click.echo(cli.style.plain(line))
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.argument("operation", metavar="ID")
@operation_options
@click.pass_obj
def cancel(cli: CliContext, operation: str, options: OperationOptions) -> ExitCode:
    """Cancel the operation ID, if nothing has been done for it yet."""
    name = operation.removeprefix("operation/")

    async def work() -> ExitCode:
        async with connected(cli) as connection:
            known = (await read_run(connection)).operations
            if name not in known:
                hint = nearest(name, list(known))
                raise Failure(
                    f"there is no operation/{name}{hint}",
                    ExitCode.USAGE,
                    "clusterctl operation list",
                )
            target = f"operation/{name}"
            number = await request(connection, OperationKind.CANCEL, target, why=options.why)
            return await carry_out(connection, cli, number, options)

    return asyncio.run(work())
