"""`update`: runs a command on one server at a time, after evacuating its groups."""

import asyncio
import json
import re
import shlex
from typing import Any

import click

from clusterctl.actions.maintenance.procedures import Order
from clusterctl.cli import maintenance_options as options
from clusterctl.cli import procedures
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import SERVER
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.views.cluster_state import read_run
from clusterctl.views.maintenance import next_for, procedure_json, procedure_words
from reconciler.decide.records.maintenance import CLUSTER, Procedure, ProcedureKind, ProcedureState

MAX_COMMAND_LENGTH = 16 * 1024


@click.group()
def command() -> None:
    """Run a rolling update: update one server at a time while the others run the groups."""


def _words(_ctx: click.Context, _param: click.Parameter, text: str) -> tuple[str, ...]:
    """Split the update command into arguments. Refuse shell syntax, because no shell is used."""
    if len(text) > MAX_COMMAND_LENGTH:
        raise click.BadParameter(
            f"the command is longer than {MAX_COMMAND_LENGTH} characters; use a script"
        )
    try:
        words = shlex.split(text)
    except ValueError as error:
        raise click.BadParameter(str(error).lower()) from None
    if not words:
        raise click.BadParameter(
            "the command is empty; to reboot only, write --command true --reboot"
        )
    unquoted = re.sub(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\"""", "", text.strip())
    if re.search(r"[;&|<>$`\n]", unquoted) or "=" in words[0]:
        raise click.BadParameter(
            f"the command is not run by a shell; write: sh -c {shlex.quote(text)}"
        )
    return tuple(words)


@command.command(cls=ClusterCommand)
@click.option(
    "--command",
    "words",
    required=True,
    callback=_words,
    help="Command that each server runs as root, without a shell, such as 'apt-get -y upgrade'.",
)
@click.option("--reboot", is_flag=True, help="Reboot each server after the command.")
@click.option(
    "--server",
    "servers",
    type=SERVER,
    multiple=True,
    metavar="NAME",
    help="Update only this server; can be repeated.",
)
@options.move_back_option
@options.stop_groups_option
@options.duration_option(
    "--settle", "settle_s", 10.0, "Time to wait before checking the health of an updated server"
)
@options.duration_option(
    "--command-timeout",
    "command_timeout_s",
    7200.0,
    "Timeout for the command, after which the update halts without killing the command",
)
@options.step_timeout_option
@options.comment_option
@options.dry_run_option
@options.wait_option
@click.pass_obj
def run(
    cli: CliContext,
    /,
    words: tuple[str, ...],
    servers: tuple[str, ...],
    dry_run: bool,
    wait: bool,
    **settings: Any,
) -> ExitCode:
    """Drain each server in turn, run the command on it, and wait until it is healthy.

    The update halts at the first failed check. The cluster itself runs the update, so it continues
    if this terminal closes or this server reboots.
    """
    names = tuple(dict.fromkeys(servers))
    order = Order(ProcedureKind.UPDATE, settings, names, words, dry_run=dry_run, wait=wait)
    return procedures.begin(cli, order)


@command.command(cls=ClusterCommand)
@click.option(
    "--skip-command",
    is_flag=True,
    help="Skip the failed command, because you have completed its work manually.",
)
@options.wait_option
@click.pass_obj
def resume(cli: CliContext, skip_command: bool, wait: bool) -> ExitCode:
    """Continue a halted update, or watch a running one.

    A failed command is run again.
    """
    return procedures.resume(cli, ProcedureKind.UPDATE, wait=wait, skip=skip_command)


@command.command(cls=ClusterCommand)
@click.pass_obj
def cancel(cli: CliContext) -> ExitCode:
    """Cancel the update.

    A running command is not killed, and its server stays drained.
    """
    return procedures.cancel(cli, ProcedureKind.UPDATE)


@command.command(cls=ClusterCommand)
@output_option("text", "json")
@click.pass_obj
def status(cli: CliContext, output: str) -> ExitCode:
    """Show the progress of the update, or the result of the last one."""

    async def work() -> Procedure | None:
        async with connected(cli) as connection:
            found = (await read_run(connection)).procedures.get(CLUSTER)
        return found if found is not None and found.kind is ProcedureKind.UPDATE else None

    update = asyncio.run(work())
    if output == "json":
        click.echo(json.dumps(procedure_json(update) if update else None))
    elif update is None:
        click.echo("no update is in progress")
    else:
        procedures.say(cli, procedure_words(update))
        click.echo(f"  done: {', '.join(update.done) or '-'}")
        click.echo(f"  not done: {', '.join(update.remaining) or '-'}")
        procedures.show_output(cli, update)
        if update.state is ProcedureState.HALTED:
            click.echo(f"next: {next_for(update)}")
    return ExitCode.DONE
