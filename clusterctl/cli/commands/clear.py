"""`clear`: forgets the failures of a group, or the final actions of a server."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.operations import OperationOptions, act, operation_options
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref, parse_ref


@click.command(cls=ClusterCommand)
@click.argument("target")
@operation_options
@click.pass_obj
def command(cli: CliContext, target: str, options: OperationOptions) -> ExitCode:
    """Forget the failures of a group (group/NAME) or the final actions of a server (server/NAME).

    The group may then start again where it failed. The final actions of a server, such as reboots,
    count towards its reboot limit.

    A start that `status` shows as held for a possible stray instance goes ahead.
    """
    ref = parse_ref(target) if "/" in target else Ref("Group", target)
    return act(cli, "clear", ref, options)
