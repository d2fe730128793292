"""`undrain`: lets a drained server take groups again."""

import click

from clusterctl.cli.global_options import ClusterCommand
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
@click.argument("server")
@move_back_option
@operation_options
@click.pass_obj
def command(cli: CliContext, server: str, move_back: bool, options: OperationOptions) -> ExitCode:
    """Let SERVER take groups again after `drain`.

    No group moves because of it, unless this or the drain says --move-back.
    """
    ref = Ref("Server", server.removeprefix("server/"))
    return act(cli, "undrain", ref, options, move_back=move_back)
