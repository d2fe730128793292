"""`clear`: resets a group's failure count, or a server's count of final actions (reboots)."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import OBJECT
from clusterctl.cli.lookup import object_of
from clusterctl.cli.operations import OperationOptions, act, operation_options
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode


@click.command(cls=ClusterCommand)
@click.argument("target", type=OBJECT, metavar="[KIND/]NAME")
@operation_options
@click.pass_obj
def command(cli: CliContext, target: str, options: OperationOptions) -> ExitCode:
    """Reset the failure count of a group, or the count of final actions of a server.

    The group may then start again on the servers where it failed. A server's final actions, such as
    reboots, count towards its reboot limit.

    Clearing also unblocks a group whose start waits because an instance may be running outside the
    cluster's control.
    """
    ref = object_of(cli, target, ("Group", "Server"))
    return act(cli, "clear", ref, options)
