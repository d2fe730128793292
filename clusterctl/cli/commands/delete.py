"""`delete`: removes an object that no other object uses and that runs nowhere."""

import asyncio

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import parse_ref


@click.command(cls=ClusterCommand)
@click.argument("ref", metavar="KIND/NAME")
@click.option("--dry-run", is_flag=True, help="Check everything, change nothing.")
@click.option("-y", "--yes", is_flag=True, help="Confirm that a service stays down.")
@click.option("--message", default="", metavar="TEXT", help="Kept with the revision.")
@click.pass_obj
def command(cli: CliContext, ref: str, dry_run: bool, yes: bool, message: str) -> ExitCode:
    """Remove KIND/NAME from the specs.

    Refused (exit 5) while another object refers to it, and while it runs: stop a group first.
    """
    wanted = parse_ref(ref)
    if wanted.kind == "Operation":
        raise click.UsageError("operations end by themselves and are forgotten after an hour")

    async def work() -> ExitCode:
        from clusterctl.actions.operations import require, who
        from clusterctl.planning.apply import apply_plan, refuse_unconfirmed
        from clusterctl.planning.changes import on_newest
        from clusterctl.planning.plan import plan_removal

        async def change() -> int:
            plan = await plan_removal(connection, wanted, cli.types())
            if plan.refusal is not None:
                raise plan.refusal
            if not yes:
                refuse_unconfirmed(plan)
            for warning in plan.admission.warnings:
                click.echo(str(warning), err=True)
            if dry_run:
                return 0
            why = message or f"delete {wanted.short}"
            return await apply_plan(connection, plan, author=who(), message=why, confirmed=yes)

        async with connected(cli) as connection:
            await require(connection, wanted)
            revision = await on_newest(change)
        if dry_run:
            click.echo(f"{wanted.short} deleted (dry run)")
            return ExitCode.DONE
        click.echo(f"{wanted.short} deleted")
        click.echo(f"r{revision}")
        return ExitCode.DONE

    return asyncio.run(work())
