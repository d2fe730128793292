"""`resume`: shows what the cluster would do after a pause, and then ends the pause."""

import asyncio
import json
import sys
from collections.abc import Awaitable, Callable
from typing import TypeVar

import click

from clusterctl.actions.maintenance.pauses import (
    end_pause,
    paused_ref,
    plan_resume,
)
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT
from clusterctl.cli.lookup import pausable
from clusterctl.cli.maintenance_options import dry_run_option
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.text.table import clean
from clusterctl.views.maintenance import pause_json
from reconciler.decide.records.maintenance import (
    CLUSTER,
    pause_words,
    resume_command,
)

_T = TypeVar("_T")


@click.command(cls=ClusterCommand)
@click.argument("target", type=OBJECT, default=CLUSTER, metavar="[cluster|GROUP|MONITOR]")
@click.option(
    "-y",
    "--yes",
    is_flag=True,
    help="Resume without confirmation, even if the cluster will then take action.",
)
@dry_run_option
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, target: str, yes: bool, dry_run: bool, output: str) -> ExitCode:
    """Leave maintenance mode, after showing what the cluster will then do.

    If the cluster would start, stop, move or fence anything, this asks for confirmation; with
    --dry-run, it exits with 1 in that case.
    """
    ref = paused_ref(pausable(cli, target))
    target = ref.short if ref else CLUSTER
    pause, actions, others = _run(
        cli, lambda connection: plan_resume(connection, cli.types(), target)
    )

    def say(text: str) -> None:
        click.echo(cli.style.plain(text), err=output == "json")

    if pause is None:
        say(f"{target} is not paused individually" if others else f"{target} is not paused")
    else:
        say("after the pause:" if actions else "nothing will be started, stopped, moved or fenced")
    for action in actions:
        say(f"  {clean(action)}")
    if pause is not None and not dry_run:
        if actions and not yes and not (sys.stdin.isatty() and click.confirm("Resume?", err=True)):
            text = "refused: resuming would trigger actions, so the pause stays in force"
            raise Failure(text, ExitCode.REFUSED, f"{resume_command(pause)} --yes")
        _run(cli, lambda connection: end_pause(connection, pause))
        say(cli.style.mark("done", f"{target} is resumed"))
    for other in others:
        say(clean(f"{pause_words(other)}; next: {resume_command(other)}"))
    if output == "json":
        shown = {"target": target, "resumed": pause is not None and not dry_run, "actions": actions}
        click.echo(json.dumps({**shown, "otherPauses": [pause_json(one) for one in others]}))
    return ExitCode.DIFFERENT if dry_run and actions else ExitCode.DONE


def _run(cli: CliContext, work: Callable[[Connection], Awaitable[_T]]) -> _T:
    async def connect_and_work() -> _T:
        async with connected(cli) as connection:
            return await work(connection)

    return asyncio.run(connect_and_work())
