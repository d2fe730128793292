"""`set`: changes single fields of a stored object, and keeps the rest of its text."""

import asyncio
from functools import partial

import click

from clusterctl.cli.apply_dialog import ApplyDialog, ApplyOptions, apply_options, read_for_editing
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import OBJECT
from clusterctl.cli.spec_files import stop_option
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.editing import plan_assignments
from specs.editing.assignments import Assignment
from specs.editing.text_edit import EditError


@click.command(cls=ClusterCommand)
@click.argument("ref", type=OBJECT, metavar="[KIND/]NAME")
@click.argument("words", nargs=-1, required=True, metavar="FIELD=VALUE...")
@stop_option
@apply_options
@click.pass_obj
def command(
    cli: CliContext, ref: str, words: tuple[str, ...], stop: bool, options: ApplyOptions
) -> ExitCode:
    """Change individual fields of an object.

    Examples: failover.maxFailures=5, 'servers=[n2, n1]', labels.tier=front. FIELD- removes a field,
    which restores its default. Comments and order are preserved.
    """
    try:
        assignments = [Assignment.parse(word) for word in words]
    except EditError as error:
        raise click.UsageError(str(error)) from None
    target, _ = asyncio.run(read_for_editing(cli, ref))
    planner = partial(
        plan_assignments, ref=target, assignments=assignments, types=cli.types(), stop=stop
    )
    try:
        return ApplyDialog(cli, planner, options).run()
    except EditError as error:
        raise Failure(str(error), ExitCode.USAGE, f"clusterctl edit {target.short}") from None
