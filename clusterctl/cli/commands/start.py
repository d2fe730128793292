"""`start`: starts a group or a single resource."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import OBJECT, SERVER
from clusterctl.cli.lookup import object_of
from clusterctl.cli.operations import (
    OperationOptions,
    act,
    operation_options,
    preempt_option,
)
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode


@click.command(cls=ClusterCommand)
@click.argument("ref", type=OBJECT, metavar="[KIND/]NAME")
@click.option("--to", type=SERVER, metavar="SERVER", help="Server to start on (groups only).")
@preempt_option
@operation_options
@click.pass_obj
def command(
    cli: CliContext, ref: str, to: str | None, preempt: bool, options: OperationOptions
) -> ExitCode:
    """Start a group or a single resource."""
    found = object_of(cli, ref, ("Group", "Resource"))
    return act(cli, "start", found, options, to=to or None, preempt=preempt)
