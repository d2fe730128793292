"""`stop`: stops a group or a single resource."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import OBJECT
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
@preempt_option
@operation_options
@click.pass_obj
def command(cli: CliContext, ref: str, preempt: bool, options: OperationOptions) -> ExitCode:
    """Stop a group or a single resource, and keep it stopped until it is started again."""
    found = object_of(cli, ref, ("Group", "Resource"))
    return act(cli, "stop", found, options, preempt=preempt)
