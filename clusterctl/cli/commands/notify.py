"""`notify`: makes the servers send a test notification, or turn off a warning light."""

import asyncio
import json
from contextlib import suppress
from typing import Any

import click

from clusterctl.actions.operations import require, who
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import NOTIFIER, SERVER
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.event_writer import EventWriter
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.client.watches import close
from clusterctl.text.table import clean, table
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.events import parse_event

START_S = 30.0
"""Extra time to wait beyond a Notifier's timeout.

Right after `apply`, the Notifier's processes may still be starting.
"""

Results = dict[tuple[str, str], dict[str, Any]]
"""The servers' responses to a notification request, keyed by notifier and server."""


@click.group()
def command() -> None:
    """Test notifications, or turn off a network warning light.

    `clusterctl get notifiers` shows the state of the notifiers.
    """


@command.command("test", cls=ClusterCommand)
@click.argument("names", type=NOTIFIER, nargs=-1, metavar="[NOTIFIER]...")
@click.option("--server", type=SERVER, metavar="NAME", help="Send the test from this server only.")
@output_option("text", "json")
@click.pass_obj
def test(cli: CliContext, names: tuple[str, ...], server: str | None, output: str) -> ExitCode:
    """Send a test notification from every server (exit 1 if one fails)."""
    return _show(cli, asyncio.run(_request(cli, "test", names, server)), output)


@command.command("off", cls=ClusterCommand)
@click.argument("name", type=NOTIFIER, metavar="NOTIFIER")
@click.option("--server", type=SERVER, metavar="NAME", help="Server that contacts the light.")
@output_option("text", "json")
@click.pass_obj
def off(cli: CliContext, name: str, server: str | None, output: str) -> ExitCode:
    """Turn off a network warning light (a notifier of type lamp) and its buzzer."""
    return _show(cli, asyncio.run(_request(cli, "off", (name,), server)), output)


async def _request(
    cli: CliContext, action: str, given: tuple[str, ...], server: str | None
) -> Results:
    async with connected(cli) as connection:
        names = sorted(set(given))
        for name in names:
            await require(connection, Ref("Notifier", name))
        if server is not None:
            await require(connection, Ref("Server", server))
        cluster = await read_cluster_state(connection, ("Notifier",), cli.types())
        known = cluster.specs.notifiers if cluster.specs else {}
        if not known:
            raise Failure(
                "the specs have no Notifier", ExitCode.USAGE, "clusterctl explain notifier"
            )
        names, servers = names or list(known), _senders(cluster, server)
        if action == "off":
            # The server that switched it on is known to reach it.
            record = cluster.records.notices.get(names[0])
            servers = [record.sender] if record and record.sender in servers else servers[:1]
            if known[names[0]].spec.lamp is None:
                raise Failure(f"notifier/{names[0]} is not of type lamp", ExitCode.USAGE)
        request = await EventWriter(connection).emit(
            "notify_requested",
            notifiers=names,
            servers=servers,
            action=action,
            revision=cluster.revision,
            who=who(),
        )
        silence = {"ok": False, "detail": "no answer from this server; see its agent's log"}
        results: Results = {(name, one): silence for name in names for one in servers}
        with suppress(TimeoutError):
            async with asyncio.timeout(START_S + max(known[n].spec.timeout for n in names)):
                await _collect(connection, request.id, results)
        return results


def _senders(cluster: ClusterState, server: str | None) -> list[str]:
    asked = [server] if server else [ref.name for ref in cluster.refs("Server")]
    online = [name for name in asked if cluster.server(name).state == "online"]
    if not online:
        raise Failure(f"not online: {', '.join(asked)}", ExitCode.REFUSED, "clusterctl status")
    return online


async def _collect(connection: Connection, request: str, results: Results) -> None:
    missing = set(results)
    batches = connection.store.watch(connection.keys.events)
    try:
        async for batch in batches:
            for event in (parse_event(item) for _, item in batch.changes if item is not None):
                if event is not None and event.fields.get("request") == request:
                    results[event.fields["notifier"], event.server] = event.fields
                    missing.discard((event.fields["notifier"], event.server))
            if not missing:
                return
    finally:
        await close(batches)


def _show(cli: CliContext, results: Results, output: str) -> ExitCode:
    if output == "json":
        shown = [
            {"notifier": name, "server": server, "ok": said["ok"], "detail": said["detail"]}
            for (name, server), said in results.items()
        ]
        click.echo(json.dumps(shown, indent=2))
    else:
        rows = [
            (*where, cli.style.mark("ok" if said["ok"] else "failed"), clean(said["detail"]))
            for where, said in results.items()
        ]
        click.echo(
            cli.style.plain("\n".join(table(("NOTIFIER", "FROM", "RESULT", "DETAIL"), rows)))
        )
    return ExitCode.DONE if all(said["ok"] for said in results.values()) else ExitCode.DIFFERENT
