"""`undrain`: allows a drained server to run groups again."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import SERVER
from clusterctl.cli.maintenance_options import move_back_option
from clusterctl.cli.operations import (
    OperationOptions,
    act,
    operation_options,
)
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref


@click.command(cls=ClusterCommand)
@click.argument("server", type=SERVER)
@move_back_option
@operation_options
@click.pass_obj
def command(cli: CliContext, server: str, move_back: bool, options: OperationOptions) -> ExitCode:
    """Allow SERVER to run groups again after `drain`.

    No group moves back unless this command or the drain was given --move-back.
    """
    ref = Ref("Server", server)
    return act(cli, "undrain", ref, options, move_back=move_back)
