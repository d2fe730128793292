"""`replay`: repeats a recorded decision from its original inputs."""

import asyncio
import json
import os
import sys
from pathlib import Path

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.logs import LogLine, fetch_logs
from clusterctl.client.saved_file import save_file
from clusterctl.forecast.replay import Recording, Replay, choose, fetch_recording
from clusterctl.planning.rules.proposals import propose
from clusterctl.text.table import clean, table
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.group import iso
from reconciler.decide.records.logs import LogQuery
from reconciler.spec_revisions import StoredSet, load_stored
from specs.loading.load import load, read_sources

LARGEST_FILE = 256 * 2**20


@click.command(cls=ClusterCommand)
@click.argument("wanted", type=OBJECT, metavar="[ID|KIND/NAME|FILE]", required=False)
@click.option(
    "--save",
    metavar="FILE",
    help="Save the decision with its specs, so that it can be replayed on any machine.",
)
@click.option(
    "-f",
    "--file",
    "paths",
    multiple=True,
    metavar="PATH",
    help="Decide as if the specs in these files had been applied.",
)
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, wanted: str | None, save: str | None, paths: tuple[str, ...], output: str
) -> ExitCode:
    """Replay a past decision, and show its inputs and its result.

    Nothing is changed. Without an argument, this lists the decisions that the servers have
    recorded. Exit 1 if the result differs from the original one.
    """
    if wanted is None:
        if save or paths:
            raise click.UsageError("specify a decision by its ID or its object, such as group/web")
        asyncio.run(_list(cli, output))
        return ExitCode.DONE
    # `Path.is_file` raises for a name that is too long.
    is_file = os.path.isfile(wanted)  # noqa: PTH113
    recording = _read(Path(wanted)) if is_file else asyncio.run(_fetch(cli, wanted))
    if save:
        save_file(Path(save), json.dumps(recording.model_dump(), indent=1), Recording)
    types, stored = cli.types(), StoredSet(recording.revision, recording.specs)
    if paths:
        given = load(read_sources(paths, sys.stdin.buffer), types)
        replay = Replay.of(recording, propose(given, stored, types, source="", force=True).new)
    else:
        replay = Replay.of(recording, load_stored(stored, types))
    if output == "json":
        click.echo(json.dumps(replay.to_json(), indent=2))
    else:
        click.echo(cli.style.plain("\n".join(map(clean, replay.lines()))))
    return ExitCode.DIFFERENT if replay.differences else ExitCode.DONE


def _read(path: Path) -> Recording:
    if path.stat().st_size > LARGEST_FILE:
        raise Failure(f"{path} is larger than {LARGEST_FILE >> 20} MiB", ExitCode.USAGE)
    try:
        return Recording.model_validate(json.loads(path.read_bytes()))
    except (ValueError, RecursionError):
        text = f"{path} is not a saved decision"
        raise Failure(text, ExitCode.USAGE, "clusterctl replay group/NAME --save FILE") from None


async def _kept(connection: Connection) -> list[LogLine]:
    servers = [ref.name for ref in (await read_cluster_state(connection)).refs("Server")]
    found = await fetch_logs(connection, servers, LogQuery(topic="decisions"))
    for server, note in sorted(found.notes.items()):
        click.echo(clean(f"the decisions of {server} could not be fetched: {note}"), err=True)
    if found.silent == set(servers):
        raise Failure("no server has answered", ExitCode.UNREACHABLE, "clusterctl status")
    return found.lines


async def _fetch(cli: CliContext, wanted: str) -> Recording:
    async with connected(cli) as connection:
        return await fetch_recording(connection, choose(await _kept(connection), wanted))


async def _list(cli: CliContext, output: str) -> None:
    async with connected(cli) as connection:
        kept = await _kept(connection)
    names = ("id", "time", "server", "events")
    rows = [(one.source, str(iso(one.at_wall)), one.server, clean(one.text)) for one in kept]
    if output == "json":
        click.echo(json.dumps([dict(zip(names, row, strict=True)) for row in rows], indent=2))
    else:
        click.echo("\n".join(table([name.upper() for name in names], rows)))
