"""`report`: writes an archive with everything that support needs to analyse an incident."""

import asyncio
import json
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.text.table import clean
from reconciler.files import replace_file
from specs.scalars import parse_duration

DAY_S = 86400.0


@click.command(cls=ClusterCommand)
@click.option(
    "--from", "begin", metavar="TIME", help="Start of the period (default: one day before --to)."
)
@click.option("--to", "end", metavar="TIME", default="0s", help="End of the period (default: now).")
@click.option("--file", type=Path, metavar="FILE", help="Path of the archive to create (.tar.gz).")
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, begin: str | None, end: str, file: Path | None, output: str
) -> ExitCode:
    """Write a support archive with timeline, specs, versions and logs, but no secrets.

    TIME is an age, such as 2h, or a timestamp, such as "2026-11-22 09:00". A timestamp without an
    offset is in UTC.
    """
    from clusterctl.report.archive import archive_name, files_of, packed
    from clusterctl.report.collect import collect

    now = cli.clock.wall()
    until = _time(end, now)
    since = _time(begin, now) if begin else until - DAY_S
    if since >= min(until, now):
        raise click.UsageError("--from must be in the past, and before --to; times are in UTC")
    name = archive_name(cli.settings().cluster, now)
    path = file or Path(f"{name}.tar.gz")
    if path.exists() or not path.parent.is_dir():
        raise click.UsageError(f"{path}: specify a new file in an existing directory")
    found = asyncio.run(collect(cli, since, until))
    files, removed = files_of(found)
    try:
        replace_file(path, packed(files, name, now))
    except OSError as error:
        again = "clusterctl report --file FILE"
        raise Failure(f"cannot write {path}: {error.strerror}", ExitCode.FAILED, again) from None
    if output == "json":
        counts = {"events": len(found.events), "logLines": len(found.logs), "removed": removed}
        click.echo(json.dumps({"file": str(path), **counts, "missing": found.missing}, indent=2))
        return ExitCode.DONE
    for text in found.missing:
        click.echo(f"missing: {clean(text)}", err=True)
    click.echo(f"{path}: {len(found.events)} events, {len(found.logs)} lines of logs")
    click.echo(
        f"secrets removed: {removed}, see removed.txt; review the archive before you send it"
    )
    return ExitCode.DONE


def _time(text: str, now: float) -> float:
    with suppress(ValueError):
        return now - parse_duration(text)
    with suppress(ValueError):
        at = datetime.fromisoformat(text)
        if 1970 < at.year < 9999:
            return at.replace(tzinfo=at.tzinfo or UTC).timestamp()
    raise click.UsageError(f'{text[:60]!r} is not a time: write 2h, or "2026-11-22 09:00"')
