"""`override`: holds one object off the followed files for a time."""

import asyncio
import json

import click

from clusterctl.cli.commands.sync import LONGEST_EXEMPTION_S, duration_option, show_next_sync
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.objects import Ref, parse_ref
from clusterctl.sync import control
from clusterctl.text.table import clean, table
from clusterctl.views.sync import exemption_words, overrides_json


@click.command(cls=ClusterCommand)
@click.argument("ref", metavar="[KIND/NAME]", required=False)
@duration_option(
    "--for", "for_s", least_s=1, most_s=LONGEST_EXEMPTION_S, default="1h", help="How long it lasts."
)
@click.option("--reason", "--why", default="", metavar="TEXT", help="Shown in the status.")
@click.option("--end", is_flag=True, help="End the override now.")
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, ref: str | None, for_s: float, reason: str, end: bool, output: str
) -> None:
    """Let KIND/NAME be changed by hand for a time, although the cluster follows files.

    When the override ends, the syncer applies the files to the object again. Without an object,
    this lists the overrides.
    """
    if ref is None and (end or reason):
        raise click.UsageError("name the object, such as group/web")
    if ref is not None and not end and not reason.strip():
        raise click.UsageError("tell the others why: --reason TEXT")
    if ref is not None and end:
        asyncio.run(_end(cli, parse_ref(ref), output))
    elif ref is not None:
        asyncio.run(_begin(cli, parse_ref(ref), for_s, reason, output))
    if ref is None or output == "json":
        asyncio.run(_list(cli, output))


async def _begin(cli: CliContext, ref: Ref, for_s: float, reason: str, output: str) -> None:
    async with connected(cli) as connection:
        override = await control.begin_override(connection, ref, for_s, reason)
    if output == "text":
        click.echo(clean(f"{ref.short} is overridden {exemption_words(override)}"))
        click.echo("what you change is undone then, unless the files have it too")


async def _end(cli: CliContext, ref: Ref, output: str) -> None:
    async with connected(cli) as connection:
        await control.end_override(connection, ref)
        if output == "text":
            click.echo(f"the override of {ref.short} has ended")
            await show_next_sync(cli, connection)


async def _list(cli: CliContext, output: str) -> None:
    async with connected(cli) as connection:
        found = overrides_json((await control.read_sync(connection)).control, cli.clock.wall())
    if output == "json":
        click.echo(json.dumps(found, indent=2))
    elif not found:
        click.echo("no object is overridden", err=True)
    else:
        rows = [[clean(cell) for cell in one.values()] for one in found]
        headers = ("OBJECT", "UNTIL", "BY", "REASON")
        click.echo("\n".join(table(headers, rows, untranslated={"REASON"})))
