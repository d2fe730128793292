"""`pause`: temporarily suspends automatic actions for the cluster, a group or a monitor."""

import asyncio
import json

import click

from clusterctl.actions.maintenance.pauses import (
    confirmed_pause,
    pause_warnings,
    paused_ref,
    store_pause,
)
from clusterctl.actions.operations import require, who
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT
from clusterctl.cli.lookup import pausable
from clusterctl.cli.maintenance_options import comment_option, duration_option
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.maintenance import pause_json
from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name, pause_words


@click.command(cls=ClusterCommand)
@click.argument("target", type=OBJECT, default=CLUSTER, metavar="[cluster|GROUP|MONITOR]")
@duration_option(
    "--for", "for_s", 3600.0, "Duration of the pause, after which it ends automatically"
)
@comment_option
@click.option("--now", is_flag=True, help="Do not wait for groups that are starting or moving.")
@duration_option("--timeout", "timeout_s", 60.0, "Time to wait for actions in progress to finish")
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, target: str, for_s: float, why: str, now: bool, timeout_s: float, output: str
) -> ExitCode:
    """Enter maintenance mode: suspend automatic starts, stops, moves and fencing.

    Running groups keep running, and `clusterctl resume` ends the pause. The command returns when
    every server has finished its current actions. Run it again to change the duration. A server
    that is cut off from the others still stops its groups.
    """
    ref = paused_ref(pausable(cli, target))
    asked = Pause(target=ref.short if ref else CLUSTER, for_s=for_s, who=who(), why=why)

    async def work() -> ClusterState:
        async with connected(cli) as connection:
            if ref is not None:
                await require(connection, ref)
            await store_pause(connection, asked, 0.0 if now else timeout_s)
            return await confirmed_pause(connection, asked.target, timeout_s)

    cluster = asyncio.run(work())
    pause = cluster.records.pauses[pause_name(asked.target)]
    if output == "json":
        click.echo(json.dumps(pause_json(pause)))
    else:
        click.echo(cli.style.plain(cli.style.mark("done", clean(pause_words(pause)))))
    for warning in pause_warnings(cluster, pause):
        click.echo(f"warning: {warning}", err=True)
    return ExitCode.DONE
