"""`audit`: shows who logged in, who changed something, and whose request was refused."""

import asyncio
import json

import click

from clusterctl.access.audit import AuditEntry, read_audit
from clusterctl.access.vault import Vault
from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.text.table import clean, table
from clusterctl.views.group import iso

_HEADERS = ("TIME", "KIND", "WHO", "FROM", "ON", "ACTION", "TARGET", "DETAIL")


@click.command(cls=ClusterCommand)
@click.option("--user", default="", metavar="NAME", help="Filter by this user, or token:NAME.")
@click.option(
    "--since",
    type=SECONDS,
    metavar="DURATION",
    help="Show only recent entries, such as those of the last 2h or 7d.",
)
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, user: str, since: float | None, output: str) -> ExitCode:
    """Show the audit log of the console, the API and account changes, oldest first."""

    async def work() -> list[AuditEntry]:
        async with connected(cli) as connection:
            return await read_audit(Vault(connection), user)

    first = iso(max(1.0, cli.clock.wall() - since)) if since else None
    found = [entry for entry in reversed(asyncio.run(work())) if entry.at >= (first or "")]
    if output == "json":
        click.echo(json.dumps([entry.to_json() for entry in found], indent=2))
    else:
        rows = (
            (e.at, e.kind, e.who, e.client, e.server, e.action, e.target, e.detail) for e in found
        )
        cells = ([clean(c) or "-" for c in row] for row in rows)
        click.echo("\n".join(table(_HEADERS, cells, untranslated={"DETAIL"})))
    return ExitCode.DONE
