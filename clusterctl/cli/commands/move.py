"""`move`: moves a group to another server."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import GROUP, SERVER
from clusterctl.cli.operations import (
    OperationOptions,
    act,
    operation_options,
    preempt_option,
)
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref


@click.command(cls=ClusterCommand)
@click.argument("group", type=GROUP)
@click.option(
    "--to",
    type=SERVER,
    metavar="SERVER",
    help="Destination server (default: the best other server).",
)
@click.option(
    "--force", is_flag=True, help="Move even if the destination reports that it is not ready."
)
@preempt_option
@operation_options
@click.pass_obj
def command(
    cli: CliContext,
    group: str,
    to: str | None,
    force: bool,
    preempt: bool,
    options: OperationOptions,
) -> ExitCode:
    """Stop GROUP on its current server and start it on another."""
    ref = Ref("Group", group)
    return act(cli, "move", ref, options, to=to or None, force=force, preempt=preempt)
