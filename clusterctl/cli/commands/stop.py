"""`stop`: stops a group or a single resource."""

import click

from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.operations import OperationOptions, operate, operation_options, preempt_option
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref, parse_ref
from reconciler.decide.records import OperationKind


@click.command(cls=ClusterCommand)
@click.argument("ref", metavar="KIND/NAME")
@preempt_option
@operation_options
@click.pass_obj
def command(cli: CliContext, ref: str, preempt: bool, options: OperationOptions) -> ExitCode:
    """Stop a group (group/NAME) or a resource (resource/NAME) until it is started again."""
    found = parse_ref(ref) if "/" in ref else Ref("Group", ref)
    if found.kind not in ("Group", "Resource"):
        raise click.UsageError(f"stop takes group/NAME or resource/NAME, not {ref}")
    return operate(cli, OperationKind.STOP, found, options, preempt=preempt)
