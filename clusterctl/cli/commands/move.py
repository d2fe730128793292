"""`move`: moves a group to another server."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.operations import (
    OperationOptions,
    act,
    operation_options,
    preempt_option,
)
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref, parse_ref


@click.command(cls=ClusterCommand)
@click.argument("group")
@click.option("--to", metavar="SERVER", help="Server to move to (default: the best other one).")
@click.option(
    "--force", is_flag=True, help="Move even if that server reports that it is not ready."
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
    """Stop GROUP where it runs and start it on another server."""
    ref = parse_ref(group) if "/" in group else Ref("Group", group)
    return act(cli, "move", ref, options, to=to, force=force, preempt=preempt)
