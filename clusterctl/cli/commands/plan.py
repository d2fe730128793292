"""`plan`: shows what `apply` would change, stop and start, and can save the plan to a file."""

import asyncio
import json
import shlex
from pathlib import Path

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.spec_files import (
    force_option,
    path_options,
    prune_option,
    read_specs,
    source_option,
    stop_option,
)
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.planning.outage import read_estimates
from clusterctl.planning.plan import Plan, Request, make_plan
from clusterctl.planning.saved import save_plan
from clusterctl.render.plan import apply_command, plan_json, plan_lines, remarks


@click.command(cls=ClusterCommand)
@path_options
@click.option(
    "--save",
    type=click.Path(path_type=Path),
    help="Save the plan to this file, for `apply --plan`.",
)
@prune_option
@stop_option
@source_option
@force_option
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext,
    paths: tuple[str, ...],
    save: Path | None,
    prune: bool,
    stop: bool,
    source: str,
    force: bool,
    output: str,
) -> ExitCode:
    """Show what apply would change, what would stop and start where, and the expected downtime.

    Exit 0 if nothing would change, 1 if something would, and 5 if apply would refuse the change or
    need confirmation, for example because a running group would stay down.
    """
    types = cli.types()
    request = Request(read_specs(paths, types, "plan"), source, prune, force, stop)

    async def show() -> Plan:
        async with connected(cli) as connection:
            plan = await make_plan(connection, request, types)
            estimates = await read_estimates(connection, plan)
        for line in remarks(plan):
            click.echo(line, err=True)
        if output == "json":
            click.echo(json.dumps(plan_json(plan, estimates), indent=2))
        else:
            for line in plan_lines(plan, estimates, cli.style):
                click.echo(line)
            click.echo(f"{_summary(plan)}, based on r{plan.revision}")
        return plan

    plan = asyncio.run(show())
    if plan.refusal is not None:
        return plan.refusal.code
    following = apply_command(paths, request, plan.revision)
    if save is not None:
        save_plan(plan, cli.settings().cluster, save)
        following = f"clusterctl apply --plan {shlex.quote(str(save))}"
    if plan.holds:
        click.echo(f"next: correct the files, or confirm the change: {following} --yes", err=True)
        return ExitCode.REFUSED
    if save is not None or not plan.proposal.nothing:
        click.echo(f"next: {following}", err=True)
    return ExitCode.DIFFERENT if plan.proposal.changes else ExitCode.DONE


def _summary(plan: Plan) -> str:
    count = [change.kind for change in plan.proposal.changes].count
    if plan.proposal.changes:
        return (
            f"{count('added')} to add, {count('changed')} to change, {count('removed')} to remove"
        )
    return "no changes" if plan.proposal.nothing else "only comments, layout or sources change"
