"""`apply`: stores the specs of the given files in the cluster, all of them or none."""

from functools import partial
from pathlib import Path

import click

from clusterctl.cli.apply_dialog import ApplyDialog, ApplyOptions, apply_options
from clusterctl.cli.commands import check
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.spec_files import (
    force_option,
    path_options,
    prune_option,
    read_specs,
    source_option,
    stop_option,
)
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.planning.plan import Request, make_plan
from clusterctl.planning.saved import plan_again, read_plan, refuse_plans

_AS_KUBECTL = {"--dry-run=client": "--check-only", "--dry-run=server": "--dry-run"}


class ApplyCommand(ClusterCommand):
    """The `apply` command, extended to accept kubectl's values for --dry-run.

    Declaring the value as optional would not work, because --dry-run would then consume a PATH that
    follows it.
    """

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        return super().parse_args(ctx, [_AS_KUBECTL.get(word, word) for word in args])


@click.command(cls=ApplyCommand)
@path_options
@click.option(
    "--plan",
    type=click.Path(path_type=Path),
    help="Apply a plan that was saved with `plan --save`.",
)
@click.option("--check-only", is_flag=True, hidden=True)
@prune_option
@stop_option
@source_option
@force_option
@apply_options
@click.pass_obj
def command(
    cli: CliContext,
    paths: tuple[str, ...],
    plan: Path | None,
    check_only: bool,
    prune: bool,
    stop: bool,
    source: str,
    force: bool,
    options: ApplyOptions,
) -> ExitCode:
    """Apply the specs in the given files and directories, either all or none.

    On a terminal, a change that stops a service is shown first and needs confirmation. Without a
    terminal there is no prompt, and --yes is required if a running group would stay down, or a
    service may run twice. --yes is always required if --prune would remove more than half of all
    objects.
    """
    if check_only:
        context = click.get_current_context()
        return ExitCode(
            context.invoke(check.command, paths=paths, more=(), against=(), output=options.output)
        )
    types = cli.types()
    if plan is None:
        refuse_plans(paths)
        given = read_specs(paths, types, "apply")
        request = Request(given, source, prune, force, stop, options.if_revision)
        return ApplyDialog(cli, partial(make_plan, request=request, types=types), options).run()
    if paths or prune or stop or force or source != "cli":
        raise click.UsageError(
            "a saved plan already contains its files and options: pass them to `clusterctl plan`"
        )
    planner = partial(plan_again, saved=read_plan(plan), types=types)
    return ApplyDialog(cli, planner, options, reviewed=True).run()
