"""`events`: shows what happened in the cluster, in chronological order."""

import asyncio
import json
from dataclasses import dataclass

import click

from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.grammar import GROUP, SERVER, watch_option
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.watches import close
from clusterctl.render.events import event_line
from clusterctl.text.style import Style
from clusterctl.views.events import concerns, parse_event, read_events, severity
from reconciler.decide.records import EventRecord


@dataclass(frozen=True, slots=True)
class _Filter:
    since_wall: float
    group: str | None
    server: str | None
    name: str | None
    severe: bool

    def passes(self, event: EventRecord) -> bool:
        if event.at_wall < self.since_wall:
            return False
        if self.group is not None and not concerns(event, "Group", self.group):
            return False
        if self.server is not None and event.server != self.server:
            return concerns(event, "Server", self.server)
        if self.severe and severity(event) == "info":
            return False
        return self.name is None or event.name == self.name


@click.command(cls=ClusterCommand)
@watch_option("follow", "Keep running and print new events.")
@click.option(
    "--since",
    type=SECONDS,
    metavar="DURATION",
    help="Show only events of the last DURATION, such as 10m.",
)
@click.option("--group", type=GROUP, metavar="NAME", help="Show only events about this group.")
@click.option(
    "--server", type=SERVER, metavar="NAME", help="Show only events from or about this server."
)
@click.option(
    "--name", metavar="EVENT", help="Show only events with this name, such as group_granted."
)
@click.option("--severe", is_flag=True, help="Show only warnings and errors.")
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext,
    follow: bool,
    since: float | None,
    group: str | None,
    server: str | None,
    name: str | None,
    severe: bool,
    output: str,
) -> ExitCode:
    """Show the cluster's events.

    With --watch and -o json, each line is one JSON object.
    """
    begin = cli.clock.wall() - since if since is not None else 0.0
    wanted = _Filter(begin, group, server, name, severe)

    async def work() -> None:
        async with connected(cli) as connection:
            if follow:
                await _follow(connection, wanted, output, cli.style)
                return
            found = [event for event in await read_events(connection) if wanted.passes(event)]
        if output == "json":
            click.echo(json.dumps([_json(event) for event in found], indent=2))
            return
        for event in found:
            click.echo(cli.style.plain(event_line(event, cli.style)))

    asyncio.run(work())
    return ExitCode.DONE


async def _follow(connection: Connection, wanted: _Filter, output: str, style: Style) -> None:
    seen: set[str] = set()
    batches = connection.store.watch(connection.keys.events)
    try:
        async for batch in batches:
            if batch.stale_reason:
                click.echo(f"the store does not answer: {batch.stale_reason}", err=True)
            fresh = [parse_event(item) for _, item in batch.changes if item is not None]
            known = [event for event in fresh if event is not None and event.id not in seen]
            for event in sorted(known, key=lambda event: event.id):
                seen.add(event.id)
                if wanted.passes(event):
                    text = (
                        json.dumps(_json(event)) if output == "json" else event_line(event, style)
                    )
                    click.echo(text if output == "json" else style.plain(text))
    finally:
        await close(batches)


def _json(event: EventRecord) -> dict[str, object]:
    shown: dict[str, object] = event.model_dump(mode="json", by_alias=True)
    shown.pop("nonce", None)
    return {**shown, "severity": severity(event)}
