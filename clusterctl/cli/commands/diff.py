"""`diff`: shows what `apply` would change.

The exit code is 0 if nothing would change, 1 if something would, and 2 after an error.
"""

import asyncio
import json
from collections.abc import Sequence
from dataclasses import replace

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.spec_files import RevisionNumber, path_options, read_specs, source_option
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.planning.changes import changes_json
from clusterctl.planning.outage import read_estimates
from clusterctl.planning.plan import Request, make_plan
from clusterctl.planning.revisions import changes_between
from clusterctl.render.plan import apply_command, painted_changes, plan_lines, remarks
from specs.diff import ObjectChange

_Shown = tuple[Sequence[ObjectChange], list[str], str]
"""The result of a comparison: the changes, their display lines, and the command to apply them."""


@click.command(cls=ClusterCommand)
@path_options
@click.option(
    "--rev", metavar="A[..B]", help="Compare revisions A and B; B defaults to the current one."
)
@click.option("--prune", is_flag=True, help="Show what apply --prune would remove.")
@source_option
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, paths: tuple[str, ...], rev: str | None, prune: bool, source: str, output: str
) -> ExitCode:
    """Compare spec files with the specs in the cluster.

    Order, comments and omitted defaults are ignored.
    """
    if rev is None:
        request = Request(read_specs(paths, cli.types(), "compare"), source, prune)
        changes, lines, following = asyncio.run(_of_files(cli, paths, request))
    elif paths or prune:
        raise click.UsageError(
            "--rev compares two revisions: it cannot be combined with files or --prune"
        )
    else:
        changes, lines, following = asyncio.run(_of_revisions(cli, rev))
    if output == "json":
        click.echo(json.dumps(changes_json(changes), indent=2))
    else:
        click.echo("\n".join(lines))
        if changes and following:
            click.echo(f"next: {following}", err=True)
    return ExitCode.DIFFERENT if changes else ExitCode.DONE


async def _of_files(cli: CliContext, paths: Sequence[str], request: Request) -> _Shown:
    async with connected(cli) as connection:
        # `force`: a difference is shown even if another source owns the object.
        plan = await make_plan(connection, replace(request, force=True), cli.types())
        lines = plan_lines(plan, await read_estimates(connection, plan), cli.style)
    for line in remarks(plan):
        click.echo(line, err=True)
    changes = plan.proposal.changes
    equal = len(request.given.objects) - sum(1 for one in changes if one.kind != "removed")
    lines.append(f"{len(changes)} objects differ, {equal} are equal")
    return changes, lines, "" if plan.refusal else apply_command(paths, request, plan.revision)


async def _of_revisions(cli: CliContext, span: str) -> _Shown:
    first, _, last = span.partition("..")
    number = RevisionNumber(0)
    wanted = (number(first), number(last) if last else None)
    async with connected(cli) as connection:
        old, new = [await connection.repository.read(revision) for revision in wanted]
    changes = changes_between(old, new, cli.types())
    summary = f"{len(changes)} objects differ between r{old.revision} and r{new.revision}"
    return changes, [*painted_changes(changes, cli.style), summary], ""
