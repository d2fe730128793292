"""`logs`: shows the output of programs, scripts and units on all servers, chronologically."""

import asyncio
import json
from collections.abc import Callable
from contextlib import aclosing
from dataclasses import replace
from datetime import UTC, datetime

import click

from clusterctl.actions.operations import require
from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT, SERVER, watch_option
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.logs import HOLD_S, LogLine, Logs, asking, lines_of
from clusterctl.client.objects import Ref, find_ref, parse_ref
from clusterctl.text.style import Style
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.logs import KINDS, query_about
from reconciler.decide.records.logs import MAX_LINES, LogBatch, LogQuery

DEFAULT_LINES = 100


@click.command(cls=ClusterCommand)
@click.argument("ref", type=OBJECT, metavar="[KIND/]NAME")
@watch_option("follow", "Keep running and print new lines, even across a failover.")
@click.option(
    "-n",
    "--tail",
    type=click.IntRange(0, MAX_LINES),
    metavar="LINES",
    help=f"Show only the last lines (default {DEFAULT_LINES}; with --since, {MAX_LINES}).",
)
@click.option("--since", type=SECONDS, metavar="DURATION", help="Show only lines newer than this.")
@click.option(
    "--server",
    "servers",
    type=SERVER,
    multiple=True,
    metavar="NAME",
    help="Show only output from this server.",
)
@click.option(
    "--local",
    is_flag=True,
    help="Show only output from the local server; this works without the store.",
)
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext,
    ref: str,
    follow: bool,
    tail: int | None,
    since: float | None,
    servers: tuple[str, ...],
    local: bool,
    output: str,
) -> None:
    """Show the output of a group, a resource or a monitor's recovery script, from all servers.

    For a server or the cluster, this shows the log of the cluster software itself. With -o json,
    each line is one JSON object.
    """
    if "/" in ref and parse_ref(ref).kind not in KINDS:
        raise click.UsageError(f"{ref} has no logs: name a group, resource, monitor or server")
    if local and servers:
        raise click.UsageError("give either --local or --server")
    query = LogQuery(
        lines=tail if tail is not None else DEFAULT_LINES if since is None else MAX_LINES,
        since_wall=cli.clock.wall() - since if since is not None else 0.0,
        follow=follow,
    )

    def show(logs: Logs) -> None:
        for line in logs.lines:
            click.echo(_text(line, output, cli.style))
        for server, note in sorted(logs.notes.items()):
            click.echo(clean(f"{server}: {note}"), err=True)

    asyncio.run(_local(ref, query, show) if local else _remote(cli, ref, servers, query, show))


async def _remote(
    cli: CliContext, name: str, only: tuple[str, ...], query: LogQuery, show: Callable[[Logs], None]
) -> None:
    async with connected(cli) as connection:
        cluster = await read_cluster_state(connection, ("Resource", "Monitor"), cli.types())
        fitting = (Ref(kind, name) for kind in KINDS if cluster.exists(Ref(kind, name)))
        ref = next(fitting, None) or find_ref(
            name, (str(r) for k in KINDS for r in cluster.refs(k))
        )
        for wanted in (ref, *(Ref("Server", server) for server in only)):
            if not cluster.exists(wanted):
                await require(connection, wanted)
        if ref.kind == "Server" and set(only) - {ref.name}:
            raise click.UsageError(f"only {ref.name} has the log of {ref.short}: omit --server")
        everywhere = [ref] if ref.kind == "Server" else cluster.refs("Server")
        servers = set(only) or {server.name for server in everywhere}
        async with asking(connection, servers, query_about(query, ref, cluster)) as answers:
            logs = await answers.first()
            show(replace(logs, lines=logs.lines[max(0, len(logs.lines) - query.lines) :]))
            if query.lines == MAX_LINES <= len(logs.lines):
                click.echo(f"only the last {MAX_LINES} lines are shown", err=True)
            while query.follow:
                await cli.clock.sleep(HOLD_S / 5)
                show(answers.take(HOLD_S))
    if logs.silent == servers:
        text, there = "no server has answered", "on a server: clusterctl logs --local resource/NAME"
        raise Failure(text, ExitCode.UNREACHABLE, there)
    if not logs.lines and all(map(_has_failed, answers.latest.values())):
        raise _unreadable(ref)
    if not logs.lines:
        click.echo(f"no output of {ref.short} was found", err=True)


def _has_failed(batch: LogBatch) -> bool:
    """Return whether a log reader returned only an error. A truncated log is not an error."""
    return bool(batch.note) and not batch.lines and not batch.is_read


def _unreadable(ref: Ref) -> Failure:
    return Failure(f"the output of {ref.short} could not be read", ExitCode.FAILED)


async def _local(name: str, query: LogQuery, show: Callable[[Logs], None]) -> None:
    from reconciler.adapters.linux.diagnostics import answers
    from reconciler.config import DEFAULT_CONFIG, load_config

    ref = parse_ref(name) if "/" in name else Ref("Resource", name)
    if ref.kind == "Group":
        raise click.UsageError(
            "a group's resources cannot be listed without the store: specify resource/NAME"
        )
    config, found, batch = load_config(DEFAULT_CONFIG), False, LogBatch()
    async with aclosing(answers(config, query_about(query, ref, None), {})) as batches:
        async for data in batches:
            batch = LogBatch.from_bytes(data)
            lines = lines_of(config.server, batch)
            show(Logs(lines, {config.server: batch.note} if batch.note else {}, frozenset()))
            found |= bool(lines)
    if _has_failed(batch):
        raise _unreadable(ref)
    if not found:
        click.echo(
            f"no local output of {ref.short}; for a service, try: journalctl -u UNIT", err=True
        )


def _text(line: LogLine, output: str, style: Style) -> str:
    at = datetime.fromtimestamp(line.at_wall, UTC).strftime("%Y-%m-%d %H:%M:%S.%f")[:-3] + "Z"
    if output == "json":
        shown = {"server": line.server, "source": line.source, "text": line.text}
        return json.dumps({"time": at.replace(" ", "T"), **shown})
    text = click.unstyle(line.text).expandtabs()
    return style.plain(clean(f"{at} {line.server} {line.source}  {text}"))
