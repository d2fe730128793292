"""`start`: starts a group or a single resource."""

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
@click.argument("ref", metavar="KIND/NAME")
@click.option("--to", metavar="SERVER", help="Start it on this server (groups only).")
@preempt_option
@operation_options
@click.pass_obj
def command(
    cli: CliContext, ref: str, to: str | None, preempt: bool, options: OperationOptions
) -> ExitCode:
    """Start a group (group/NAME) or a single resource (resource/NAME)."""
    found = parse_ref(ref) if "/" in ref else Ref("Group", ref)
    return act(cli, "start", found, options, to=to, preempt=preempt)
