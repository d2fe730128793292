"""`why`: explains the last decision about an object, with reasons and a timeline."""

import asyncio
import json

import click

from clusterctl.actions.operations import require
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.local_pair import PairWithoutQuorum, or_local_pair, raise_if_forked
from clusterctl.client.objects import find_ref
from clusterctl.render.rows import NEEDS
from clusterctl.render.why import why_lines
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.events import read_events
from clusterctl.views.why import (
    EXPLAINED_KINDS,
    Explanation,
    explained,
)


@click.command(cls=ClusterCommand)
@click.argument("ref", type=OBJECT, metavar="[KIND/]NAME")
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, ref: str, output: str) -> ExitCode:
    """Explain why a group, resource, server or monitor is in its current state."""

    async def work() -> Explanation:
        async with connected(cli) as connection:
            wanted = find_ref(
                ref, () if "/" in ref else (await connection.repository.read()).objects
            )
            if wanted.kind not in EXPLAINED_KINDS:
                kinds = ", ".join(kind.lower() for kind in EXPLAINED_KINDS)
                raise click.UsageError(
                    f"`why` cannot explain {wanted.short} (supported kinds: {kinds})"
                )
            await require(connection, wanted)
            servers = ("Server", "ServerGroup") if wanted.kind == "Group" else ()
            cluster = await read_cluster_state(
                connection, (*NEEDS[wanted.kind], *servers), cli.types()
            )
            return explained(wanted, cluster, await read_events(connection))

    try:
        with or_local_pair(cli):
            raise_if_forked(cli)
            explanation = asyncio.run(work())
    except PairWithoutQuorum as error:
        if output == "json":
            told = Explanation(
                ref, "unknown", because=(error.message,), next_command=error.next_command
            )
            click.echo(json.dumps(told.to_json(), indent=2))
        raise
    if output == "json":
        click.echo(json.dumps(explanation.to_json(), indent=2))
        return ExitCode.DONE
    for line in why_lines(explanation, cli.style):
        click.echo(cli.style.plain(line))
    return ExitCode.DONE
