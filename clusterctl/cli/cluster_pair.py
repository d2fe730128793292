"""`cluster pair`: lets a cluster of two servers survive the loss of either, or ends that."""

import asyncio
import json
from typing import TYPE_CHECKING

import click

from clusterctl.cli.global_options import ClusterCommand, output_option, timeout_option
from clusterctl.client.connection import CliContext, connected

if TYPE_CHECKING:
    from clusterctl.views.pair import Protection


@click.command(cls=ClusterCommand)
@click.option("--off", is_flag=True, help="Remove the spare vote, so that both servers are needed.")
@timeout_option("wait_s", 120.0, "Time to wait for the servers", "--wait")
@output_option("text", "json")
@click.pass_obj
def pair(cli: CliContext, off: bool, wait_s: float, output: str) -> None:
    """Make a cluster of two servers a pair, which survives the loss of either.

    New clusters become pairs by themselves; older ones need this command once. It adds a spare
    vote to the store, and waits until both servers can take it. No group stops. If a step is
    missing, such as a fence device or a drill, the command names it.
    """
    found = asyncio.run(_change(cli, off, wait_s))
    missing = found.missing if found else None
    if output == "json":
        data = {"state": found.state.value if found else "off"}
        data |= {"missing": missing.text, "next": missing.next_command} if missing else {}
        click.echo(json.dumps(data))
    elif found is None:
        click.echo("the cluster is not a pair: a store of two members needs both")
    elif missing is None:
        click.echo("the pair is protected: it survives the loss of either server")
    else:
        click.echo(f"the pair is set up, but does not fail over yet: {missing.text}")
        click.echo(f"next: {missing.next_command}")


async def _change(cli: CliContext, off: bool, wait_s: float) -> "Protection | None":
    from clusterctl.bootstrap import leaving, pair_requests

    def tell(text: str) -> None:
        click.echo(text, err=True)

    async with connected(cli) as connection, leaving.pair_change(connection) as change:
        if not off:
            return await pair_requests.turn_on(connection, change, cli.types(), wait_s, tell)
        await pair_requests.turn_off(change, wait_s, tell)
        return None
