"""`start`: starts a group or a single resource."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.operations import OperationOptions, operate, operation_options, preempt_option
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref, parse_ref
from reconciler.decide.records import OperationKind


@click.command(cls=ClusterCommand)
@click.argument("ref", metavar="KIND/NAME")
@click.option("--to", metavar="SERVER", help="Start it on this server (groups only).")
@preempt_option
@operation_options
@click.pass_obj
def command(
    cli: CliContext, ref: str, to: str | None, preempt: bool, options: OperationOptions
) -> ExitCode:
    """Start a group (group/NAME) or a single resource (resource/NAME)."""
    found = parse_ref(ref) if "/" in ref else Ref("Group", ref)
    if found.kind not in ("Group", "Resource"):
        raise click.UsageError(f"start takes group/NAME or resource/NAME, not {ref}")
    if to and found.kind != "Group":
        raise click.UsageError("--to is for groups: a resource runs where its group runs")
    return operate(cli, OperationKind.START, found, options, preempt=preempt, to=to)
