"""`barrier bypass`: starts groups although servers are missing after a cold start."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.operations import OperationOptions, operate, operation_options
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from reconciler.decide.records import OperationKind


@click.group()
def command() -> None:
    """Manage the startup barrier, which makes groups wait for all servers after a cold start."""


@command.command(cls=ClusterCommand)
@operation_options
@click.pass_obj
def bypass(cli: CliContext, options: OperationOptions) -> ExitCode:
    """Start the groups now, without waiting for the missing servers."""
    return operate(cli, OperationKind.BYPASS_BARRIER, None, options)
