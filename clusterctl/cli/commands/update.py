"""`update`: runs a command on one server after the other, each without its groups."""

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
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.views.cluster_state import read_run
from clusterctl.views.maintenance import next_for, procedure_json, procedure_words
from reconciler.decide.records.maintenance import CLUSTER, Procedure, ProcedureKind, ProcedureState

LONGEST_COMMAND = 16 * 1024


@click.group()
def command() -> None:
    """Update the servers one at a time, while the others run the groups."""


def _words(_ctx: click.Context, _param: click.Parameter, text: str) -> tuple[str, ...]:
    """Split the command into words. Refuse what only a shell would understand."""
    if len(text) > LONGEST_COMMAND:
        raise click.BadParameter(f"it is longer than {LONGEST_COMMAND} characters; use a script")
    try:
        words = shlex.split(text)
    except ValueError as error:
        raise click.BadParameter(str(error).lower()) from None
    if not words:
        raise click.BadParameter("it is empty; to reboot only, write --command true --reboot")
    unquoted = re.sub(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\"""", "", text.strip())
    if re.search(r"[;&|<>$`\n]", unquoted) or "=" in words[0]:
        raise click.BadParameter(f"no shell reads it; write: sh -c {shlex.quote(text)}")
    return tuple(words)


@command.command(cls=ClusterCommand)
@click.option(
    "--command",
    "words",
    required=True,
    callback=_words,
    help="What each server runs, as root and without a shell, such as 'apt-get -y upgrade'.",
)
@click.option("--reboot", is_flag=True, help="Reboot each server after the command.")
@click.option(
    "--server", "servers", multiple=True, metavar="NAME", help="Only this one; repeatable."
)
@options.move_back_option
@options.stop_groups_option
@options.duration_option("--settle", "settle_s", 10.0, "How long a server runs before it is judged")
@options.duration_option(
    "--command-timeout", "command_timeout_s", 7200.0, "Halt if the command takes longer; it runs on"
)
@options.step_timeout_option
@options.reason_option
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
    """Drain a server, run the command there, see it well again, and take the next one.

    It halts at the first doubt. The cluster itself carries it out, so it goes on when this terminal
    closes or this server reboots.
    """
    names = tuple(dict.fromkeys(name.removeprefix("server/") for name in servers))
    order = Order(ProcedureKind.UPDATE, settings, names, words, dry_run=dry_run, wait=wait)
    return procedures.begin(cli, order)


@command.command(cls=ClusterCommand)
@click.option("--skip-command", is_flag=True, help="The failed command was made up for by hand.")
@options.wait_option
@click.pass_obj
def resume(cli: CliContext, skip_command: bool, wait: bool) -> ExitCode:
    """Go on where the update has halted, or watch it again. A failed command runs once more."""
    return procedures.resume(cli, ProcedureKind.UPDATE, wait=wait, skip=skip_command)


@command.command(cls=ClusterCommand)
@click.pass_obj
def cancel(cli: CliContext) -> ExitCode:
    """End the update. A command that runs is not killed, and its server stays drained."""
    return procedures.cancel(cli, ProcedureKind.UPDATE)


@command.command(cls=ClusterCommand)
@output_option("text", "json")
@click.pass_obj
def status(cli: CliContext, output: str) -> ExitCode:
    """Show how far the update is, or how the last one ended."""

    async def work() -> Procedure | None:
        async with connected(cli) as connection:
            found = (await read_run(connection)).procedures.get(CLUSTER)
        return found if found is not None and found.kind is ProcedureKind.UPDATE else None

    update = asyncio.run(work())
    if output == "json":
        click.echo(json.dumps(procedure_json(update) if update else None))
    elif update is None:
        click.echo("no update is under way")
    else:
        procedures.say(cli, procedure_words(update))
        click.echo(f"  done: {', '.join(update.done) or '-'}")
        click.echo(f"  not done: {', '.join(update.remaining) or '-'}")
        procedures.show_output(cli, update)
        if update.state is ProcedureState.HALTED:
            click.echo(f"next: {next_for(update)}")
    return ExitCode.DONE
