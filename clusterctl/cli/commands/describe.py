"""`describe`: shows one object with its spec, state, reasons, operations and last events."""

import asyncio
import json
from typing import Any

import click

from clusterctl.actions.operations import require
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.objects import Ref, find_ref, parse_ref
from clusterctl.language import _
from clusterctl.render.events import WHOLE_OUTPUT, event_line
from clusterctl.render.instances import instance_lines
from clusterctl.render.rows import NEEDS, document
from clusterctl.text.table import clean
from clusterctl.text.translating import verbatim
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.events import concerns, read_events
from reconciler.decide.records import EventRecord

_LAST_EVENTS = 10


@click.command(cls=ClusterCommand)
@click.argument("ref", type=OBJECT, metavar="[KIND/]NAME")
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, ref: str, output: str) -> ExitCode:
    """Show an object's spec, its state with reasons, its operations and its recent events."""
    named = parse_ref(ref) if "/" in ref else None  # a wrong kind is named without a cluster

    async def work() -> tuple[Ref, ClusterState, list[EventRecord]]:
        async with connected(cli) as connection:
            wanted = named or find_ref(ref, (await connection.repository.read()).objects)
            if wanted.kind != "Operation":
                await require(connection, wanted)
            cluster = await read_cluster_state(connection, NEEDS[wanted.kind], cli.types())
            return wanted, cluster, await read_events(connection)

    wanted, cluster, events = asyncio.run(work())
    if not cluster.exists(wanted):
        raise click.UsageError(f"there is no {wanted.short}")
    shown = document(cluster, wanted)
    about = [event for event in events if concerns(event, wanted.kind, wanted.name)]
    recent = about[-_LAST_EVENTS:]
    if output == "json":
        shown["events"] = [event.model_dump(mode="json", by_alias=True) for event in recent]
        click.echo(json.dumps(shown, indent=2))
        return ExitCode.DONE
    for line in (*_lines(cluster, wanted, shown, recent, cli), *_output(about)):
        click.echo(cli.style.plain(line))
    return ExitCode.DONE


def _lines(
    cluster: ClusterState,
    ref: Ref,
    shown: dict[str, Any],
    events: list[EventRecord],
    cli: CliContext,
) -> list[str]:
    status = shown["status"]
    state = status.get("phase") or status.get("state") or ""
    lines = [f"{ref.short}  {cli.style.mark(state)}" if state else ref.short]
    lines += [f"  why: {clean(str(reason))}" for reason in status.get("reasons", ())]
    lines += [f"  not ready: {clean(one['text'])}" for one in status.get("notReady", ())]
    if status.get("nextCommand"):
        lines.append(f"  next: {clean(status['nextCommand'])}")
    instances = cluster.group(ref.name).instances if ref.kind == "Group" else ()
    for one in instances:
        if one.needs_attention:
            lines += [f"  why: {clean(one.problem)}", f"  next: {one.next_command}"]
    if ref.kind in ("Group", "Resource"):
        lines.append(f"  output: clusterctl logs {ref.short}")
    if instances:
        lines += ["", *(f"  {line}" for line in instance_lines(instances, cli.style))]
    fields = _fields(status, 2, skip=("reasons", "nextCommand", "notReady", "instances"))
    lines += ["", _("Status"), *map(verbatim, fields)]
    if ref.kind != "Operation":
        lines += ["", f"Spec (r{cluster.revision})"]
        lines += [verbatim(f"  {line}") for line in cluster.text(ref).rstrip().splitlines()]
    waiting = cluster.records.pending_operations(ref.short)
    if waiting:
        lines += ["", "Operations in progress"]
        lines += [f"  {op.id} {op.kind} by {clean(op.who)}: {op.phase}" for op in waiting]
    if events:
        lines += ["", "Last events", *(f"  {event_line(event, cli.style)}" for event in events)]
    return lines


def _output(events: list[EventRecord]) -> list[str]:
    """Return the full output of a program's last failure.

    Status reasons show only its first line.
    """
    found = [event for event in events if event.fields.get(WHOLE_OUTPUT)]
    if not found:
        return []
    text = str(found[-1].fields[WHOLE_OUTPUT])
    lines = (verbatim(f"  {clean(line)}") for line in text.splitlines())
    return ["", f"Output at {found[-1].name}", *lines]


def _fields(value: dict[str, Any], indent: int, skip: tuple[str, ...] = ()) -> list[str]:
    """Return a document as indented lines, without its empty fields."""
    lines = []
    for key, item in value.items():
        if key in skip or item is False or item in (None, "", [], {}):
            continue
        pad = " " * indent
        if isinstance(item, dict):
            lines += [f"{pad}{key}:", *_fields(item, indent + 2)]
        elif isinstance(item, list):
            lines.append(f"{pad}{key}:")
            lines += [f"{pad}  - {_one(entry)}" for entry in item]
        else:
            lines.append(f"{pad}{key}: {clean(str(item))}")
    return lines


def _one(entry: Any) -> str:
    if isinstance(entry, dict):
        return ", ".join(
            f"{key} {clean(' '.join(item) if key == 'activeOn' else str(item))}"
            for key, item in entry.items()
            if item is not False and item not in (None, "", [])
        )
    return clean(str(entry))
