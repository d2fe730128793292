"""`rollback`: stores the specs of an earlier revision as a new revision."""

import click

from clusterctl.cli.apply_dialog import ApplyDialog, ApplyOptions, apply_options
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.spec_files import RevisionNumber, stop_option
from clusterctl.client.connection import CliContext, Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.plan import Plan, plan_rollback


@click.command(cls=ClusterCommand)
@click.option(
    "--to", type=RevisionNumber(), help="Revision to restore (default: the previous one)."
)
@stop_option
@apply_options
@click.pass_obj
def command(cli: CliContext, to: int | None, stop: bool, options: ApplyOptions) -> ExitCode:
    """Restore the specs of an earlier revision, as a new revision.

    `clusterctl history` lists the revisions.
    """
    current = options.if_revision

    async def planner(connection: Connection) -> Plan:
        nonlocal current
        if to is None and current is None:
            # Fix the target at the first read: a change that arrives meanwhile is not the one to
            # undo.
            head = await connection.repository.head()
            current = head.revision if head else 0
        target = to or (current or 0) - 1
        if target < 1:
            raise Failure("there is no earlier revision", ExitCode.USAGE, "clusterctl history")
        return await plan_rollback(connection, target, cli.types(), stop=stop, if_revision=current)

    return ApplyDialog(cli, planner, options).run()
