"""`delete`: removes objects that are neither running nor referred to by another object."""

import asyncio

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import OBJECT, reason_option
from clusterctl.cli.lookup import any_object
from clusterctl.cli.spec_files import read_specs
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref


@click.command(cls=ClusterCommand)
@click.argument("ref", type=OBJECT, required=False, metavar="[[KIND/]NAME]")
@click.option(
    "-f",
    "--file",
    "paths",
    multiple=True,
    type=click.Path(readable=False),
    help="Delete the objects in this file or directory; - reads standard input.",
)
@click.option("--cascade", is_flag=True, help="Also delete a group's resources and monitors.")
@click.option("--dry-run", is_flag=True, help="Run all checks, but change nothing.")
@click.option(
    "-y",
    "--yes",
    is_flag=True,
    help="Delete even if a service then stays down, a resource may be partly active, or more than "
    "half of all objects are deleted.",
)
@reason_option("message", "Reason for the change; it is recorded with the revision.")
@click.pass_obj
def command(
    cli: CliContext,
    ref: str | None,
    paths: tuple[str, ...],
    cascade: bool,
    dry_run: bool,
    yes: bool,
    message: str,
) -> ExitCode:
    """Delete an object, or the objects in files, from the specs.

    Either all objects are deleted, in one revision, or none. Deleting is refused (exit 5) while an
    object is running or a remaining object refers to it; stop a group first. Data on disks is not
    erased.
    """
    if (ref is None) != bool(paths):
        raise click.UsageError("give either an object, such as group/web, or -f PATH")
    if ref is None:
        wanted = [
            Ref(one.kind, one.name) for one in read_specs(paths, cli.types(), "delete").objects
        ]
    else:
        wanted = [any_object(cli, ref)]
    if any(one.kind == "Operation" for one in wanted):
        raise click.UsageError(
            "operations cannot be deleted: they finish automatically and expire after an hour"
        )

    async def work() -> tuple[list[str], int]:
        from clusterctl.actions.operations import require, who
        from clusterctl.planning.apply import apply_plan, refuse_unconfirmed
        from clusterctl.planning.changes import guard_half, on_newest, short
        from clusterctl.planning.plan import plan_removal
        from clusterctl.text.table import clean
        from specs.spec_set import ObjectRef

        async def change() -> tuple[list[str], int]:
            refs = [ObjectRef(one.kind, one.name) for one in wanted]
            plan = await plan_removal(connection, refs, cli.types(), cascade=cascade)
            if plan.refusal is not None:
                raise plan.refusal
            names = [short(one) for one in sorted(plan.proposal.removed)]
            if not yes:
                if len(names) > 1:
                    guard_half(plan.proposal, "check with --dry-run --yes, then confirm with --yes")
                refuse_unconfirmed(plan)
            for warning in plan.admission.warnings:
                click.echo(str(warning), err=True)
            for hold in plan.holds:
                click.echo(clean(hold.text), err=True)
            if dry_run:
                return names, 0
            why = message or f"delete {', '.join(one.short for one in wanted)}"[:200]
            return names, await apply_plan(
                connection, plan, author=who(), message=why, confirmed=yes
            )

        async with connected(cli) as connection:
            stored = (await connection.repository.read()).objects
            for one in wanted:
                if str(one) not in stored:
                    await require(connection, one)
            return await on_newest(change)

    names, revision = asyncio.run(work())
    for name in names:
        click.echo(f"{name} deleted (dry run)" if dry_run else f"{name} deleted")
    if not dry_run:
        click.echo(f"r{revision}")
    return ExitCode.DONE
