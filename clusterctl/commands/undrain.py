"""`undrain`: lets a drained server take groups again."""

import click

from clusterctl.connection import CliContext
from clusterctl.exit_codes import ExitCode
from clusterctl.global_options import ClusterCommand
from clusterctl.maintenance.options import move_back_option
from clusterctl.maintenance.records import check_agents
from clusterctl.objects import Ref
from clusterctl.operations import OperationOptions, operate, operation_options
from reconciler.decide.records import OperationKind


@click.command(cls=ClusterCommand)
@click.argument("server")
@move_back_option
@operation_options
@click.pass_obj
def command(cli: CliContext, server: str, move_back: bool, options: OperationOptions) -> ExitCode:
    """Let SERVER take groups again after `drain`.

    No group moves because of it, unless this or the drain says --move-back.
    """
    if move_back:
        check_agents(cli, "--move-back")
    ref = Ref("Server", server.removeprefix("server/"))
    return operate(cli, OperationKind.UNDRAIN, ref, options, move_back=move_back)
