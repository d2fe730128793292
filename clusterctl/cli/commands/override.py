"""`override`: temporarily exempts one object from sync."""

import asyncio
import json

import click

from clusterctl.cli.commands.sync import MAX_EXEMPTION_S, duration_option, show_next_sync
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT, operands, reason_option
from clusterctl.cli.lookup import any_object
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.objects import Ref
from clusterctl.sync import control
from clusterctl.text.table import clean, table
from clusterctl.views.sync import exemption_words, overrides_json


class _OverrideCommand(ClusterCommand):
    """Treats `override cancel NAME` as `override --end NAME`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        first = next(operands(args, self.params), None)
        if first is not None and args[first] == "cancel":
            args = [*args[:first], "--end", *args[first + 1 :]]
        return super().parse_args(ctx, args)


@click.command(cls=_OverrideCommand)
@click.argument("ref", type=OBJECT, metavar="[[cancel] [KIND/]NAME]", required=False)
@duration_option(
    "--for",
    "for_s",
    least_s=1,
    most_s=MAX_EXEMPTION_S,
    default="1h",
    help="How long the object is exempt from sync.",
)
@reason_option("reason", "Reason; `clusterctl status` shows it.")
@click.option("--end", is_flag=True, hidden=True)
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, ref: str | None, for_s: float, reason: str, end: bool, output: str
) -> None:
    """Exempt an object from sync temporarily, so that you can change it manually.

    When the override expires, the object is synchronised from the files again. `override cancel
    NAME` ends it early. Without an object, this lists the overrides.
    """
    if ref is None and (end or reason):
        raise click.UsageError("specify the object to override, such as group/web")
    if ref is not None and not end and not reason.strip():
        raise click.UsageError("an override needs a comment: --reason TEXT")
    if ref is not None and end:
        asyncio.run(_end(cli, any_object(cli, ref), output))
    elif ref is not None:
        asyncio.run(_begin(cli, any_object(cli, ref), for_s, reason, output))
    if ref is None or output == "json":
        asyncio.run(_list(cli, output))


async def _begin(cli: CliContext, ref: Ref, for_s: float, reason: str, output: str) -> None:
    async with connected(cli) as connection:
        override = await control.begin_override(connection, ref, for_s, reason)
    if output == "text":
        click.echo(clean(f"{ref.short} is overridden {exemption_words(override)}"))
        click.echo(
            "your changes are reverted when the override ends, unless they are also in the files"
        )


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
