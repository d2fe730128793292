"""`version`: prints the version of this program; with --all, also the versions of the agents."""

import asyncio
import json
import platform

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from reconciler import __version__


@click.command(cls=ClusterCommand)
@click.option(
    "--all", "everything", is_flag=True, help="Include the versions of the cluster's agents."
)
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, everything: bool, output: str) -> ExitCode:
    """Print the versions of clusterctl and Python."""
    found = {"clusterctl": __version__, "python": platform.python_version()}
    if everything:
        found |= asyncio.run(_agents(cli))
    if output == "json":
        click.echo(json.dumps(found))
    else:
        for name, version in found.items():
            click.echo(f"{name} {version}")
    return ExitCode.DONE


async def _agents(cli: CliContext) -> dict[str, str]:
    from clusterctl.views.cluster_state import read_run

    async with connected(cli) as connection:
        records = await read_run(connection)
    return {f"agent/{name}": found.version for name, found in sorted(records.sessions.items())}
