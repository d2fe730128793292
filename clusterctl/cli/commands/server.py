"""`server`: moves all groups off a server, then reboots the server or shuts it down."""

from typing import Any

import click

from clusterctl.actions.maintenance.procedures import Order
from clusterctl.cli import maintenance_options as options
from clusterctl.cli import procedures
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import SERVER
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from reconciler.decide.records.maintenance import ProcedureKind


@click.group()
def command() -> None:
    """Reboot or shut down a server gracefully."""


def _shared_options(function: Any) -> Any:
    for option in (
        click.pass_obj,
        options.wait_option,
        options.dry_run_option,
        options.comment_option,
        options.step_timeout_option,
        options.stop_groups_option,
        click.option(
            "--yes-i-mean", "said", metavar="SERVER", help="Confirm by repeating the server's name."
        ),
        click.argument("server", type=SERVER),
    ):
        function = option(function)
    return function


def _begin(
    cli: CliContext,
    kind: ProcedureKind,
    server: str,
    said: str | None,
    dry_run: bool,
    wait: bool,
    **settings: Any,
) -> ExitCode:
    servers = (server,)
    order = Order(kind, settings, servers, said=said, dry_run=dry_run, wait=wait)
    return procedures.begin(cli, order)


@command.command(cls=ClusterCommand)
@options.move_back_option
@_shared_options
def reboot(cli: CliContext, **given: Any) -> ExitCode:
    """Move all groups off SERVER, reboot it, and undrain it once it is healthy.

    This is refused if the store would lose its quorum, or if a group cannot run on another server.
    """
    return _begin(cli, ProcedureKind.SERVER_REBOOT, reboot=True, **given)


@command.command(cls=ClusterCommand)
@_shared_options
def shutdown(cli: CliContext, **given: Any) -> ExitCode:
    """Move all groups off SERVER and power it off.

    The server accepts groups again after its next boot. This is refused if the store would lose its
    quorum, or if a group cannot run on another server.
    """
    return _begin(cli, ProcedureKind.SERVER_SHUTDOWN, **given)


@command.command(cls=ClusterCommand)
@click.pass_obj
def cancel(cli: CliContext) -> ExitCode:
    """Cancel a reboot or shutdown, or stop waiting for the server to come back."""
    return procedures.cancel(cli, ProcedureKind.SERVER_REBOOT, ProcedureKind.SERVER_SHUTDOWN)
