"""`drain`: moves all groups off a server, and keeps groups off that server until `undrain`."""

import asyncio
from dataclasses import replace

import click

from clusterctl.actions.maintenance.shutdown_drain import wait_for_groups
from clusterctl.actions.operations import request, require
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import SERVER, aliased_option
from clusterctl.cli.maintenance_options import move_back_option, seconds_until
from clusterctl.cli.operations import (
    OperationOptions,
    act,
    carry_out,
    operate,
    operation_options,
)
from clusterctl.cli.this_server import myself
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref
from reconciler.decide.records import OperationKind

RESULT_S = 10.0


@click.command(cls=ClusterCommand)
@click.argument("server", type=SERVER, required=False)
@click.option(
    "--this-server",
    is_flag=True,
    help="Drain the local server, using its own certificate.",
)
@click.option(
    "--for-shutdown",
    is_flag=True,
    help="Drain only until the next boot, and stop groups that cannot run elsewhere. The time "
    "that groups take to stop does not count towards --timeout.",
)
@aliased_option(
    "--for",
    "until",
    aliases=("--until",),
    metavar="DURATION",
    help="End the drain automatically after this duration, such as 2h. For a local time, use "
    "--until 18:00 or --until '2026-03-01 06:00'.",
)
@move_back_option
@operation_options
@click.pass_obj
def command(
    cli: CliContext,
    server: str | None,
    this_server: bool,
    for_shutdown: bool,
    until: str | None,
    move_back: bool,
    options: OperationOptions,
) -> ExitCode:
    """Move all groups off SERVER, and keep groups off it until `clusterctl undrain SERVER`."""
    if (server is None) != this_server:
        raise click.UsageError("name a SERVER, or --this-server")
    if for_shutdown and not this_server:
        raise click.UsageError("--for-shutdown requires --this-server")
    if for_shutdown and (until is not None or move_back):
        raise click.UsageError("--for-shutdown cannot be combined with --for or --move-back")
    for_s = seconds_until(until, cli.clock.wall()) if until is not None else None
    name = server or ""
    boot_id = None
    if this_server:
        name, boot_id = myself(cli)
    if for_shutdown and options.wait:
        return asyncio.run(drain_for_shutdown(cli, name, boot_id or "", options))
    ref = Ref("Server", name)
    if for_shutdown:
        return operate(cli, OperationKind.DRAIN, ref, options, boot_id=boot_id)
    return act(cli, "drain", ref, options, seconds=for_s, move_back=move_back)


async def drain_for_shutdown(
    cli: CliContext, server: str, boot_id: str, options: OperationOptions
) -> ExitCode:
    """Drain this server before it shuts down, wait for the drain, and print the result."""
    async with connected(cli) as connection:
        ref = Ref("Server", server)
        await require(connection, ref)
        kind = OperationKind.DRAIN
        operation = await request(connection, kind, ref.short, why=options.why, boot_id=boot_id)
        await wait_for_groups(connection, server, options.timeout_s)
        rest = replace(options, timeout_s=min(options.timeout_s, RESULT_S))
        return await carry_out(connection, cli, operation, rest)
