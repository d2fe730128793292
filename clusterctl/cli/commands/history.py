"""`history`: lists the revisions of the specs, newest first, or shows one revision's changes."""

import asyncio
import json
from collections.abc import Mapping
from typing import Any

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.spec_files import RevisionNumber
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.planning.changes import MARKS, changes_json, short
from clusterctl.planning.revisions import changed_objects, changes_between
from clusterctl.render.plan import listed, painted_changes
from clusterctl.text.table import clean, table
from clusterctl.views.group import iso
from reconciler.decide.records.sync import Commit
from reconciler.repository import RevisionInfo

_HEADERS = ("REVISION", "TIME", "AUTHOR", "SOURCE", "MESSAGE", "CHANGES")


@click.command(cls=ClusterCommand)
@click.argument("revision", type=RevisionNumber(), required=False)
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, revision: int | None, output: str) -> ExitCode:
    """List the revisions of the specs, newest first, or show the changes in one REVISION."""

    async def work() -> None:
        async with connected(cli) as connection:
            if revision is None:
                await _list(connection, output)
            else:
                await _show(cli, connection, revision, output)

    asyncio.run(work())
    return ExitCode.DONE


async def _list(connection: Connection, output: str) -> None:
    found, changed = await connection.repository.history(), await changed_objects(connection)
    if output == "json":
        click.echo(json.dumps([_json(one, changed.get(one.revision)) for one in found], indent=2))
    elif not found:
        click.echo("no specs were ever applied", err=True)
    else:
        rows = [
            (*_cells(one, is_current=one is found[0]), _summary(changed.get(one.revision)))
            for one in found
        ]
        click.echo("\n".join(table(_HEADERS, rows)))


async def _show(cli: CliContext, connection: Connection, revision: int, output: str) -> None:
    new = await connection.repository.read(revision)
    assert new.info is not None  # noqa: S101 - only revision 0 has none
    changes = changes_between(await connection.repository.read(new.info.parent), new, cli.types())
    if output == "json":
        click.echo(json.dumps({**_json(new.info), "changes": changes_json(changes)}, indent=2))
        return
    lines = painted_changes(changes, cli.style) or ["only comments, layout or sources changed"]
    click.echo("\n".join([*table(_HEADERS[:-1], [_cells(new.info)]), "", *lines]))


def _cells(info: RevisionInfo, *, is_current: bool = False) -> tuple[str, ...]:
    commit = f"@{Commit(id=info.commit, dirty=bool(info.dirty))}" if info.commit else ""
    number = f"r{info.revision}" + (" *" if is_current else "")
    texts = (info.author, info.source + commit, info.message)
    return (number, iso(info.time) or "-", *map(clean, texts))


def _summary(changed: Mapping[str, str] | None) -> str:
    if changed is None:
        return "?"
    return listed([f"{MARKS[kind]} {short(name)}" for name, kind in changed.items()], 3)


def _json(info: RevisionInfo, changed: Mapping[str, str] | None = None) -> dict[str, Any]:
    changes = [{"object": short(name), "change": kind} for name, kind in (changed or {}).items()]
    return {
        "revision": info.revision,
        "parent": info.parent,
        "time": iso(info.time),
        "author": info.author,
        "source": info.source,
        "message": info.message,
        "commit": info.commit,
        "dirty": bool(info.dirty),
        "changes": None if changed is None else changes,
    }
