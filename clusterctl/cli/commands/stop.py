"""`stop`: stops a group or a single resource."""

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
@preempt_option
@operation_options
@click.pass_obj
def command(cli: CliContext, ref: str, preempt: bool, options: OperationOptions) -> ExitCode:
    """Stop a group (group/NAME) or a resource (resource/NAME) until it is started again."""
    found = parse_ref(ref) if "/" in ref else Ref("Group", ref)
    return act(cli, "stop", found, options, preempt=preempt)
