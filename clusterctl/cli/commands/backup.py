"""`backup`: saves the specs and their history to a file, or restores a store from such a file."""

import asyncio
import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from clusterctl.bootstrap.backup_summary import omitted_text, revival_json, revival_lines
from clusterctl.bootstrap.explained import explained
from clusterctl.cli.global_options import ClusterCommand, output_option, timeout_option
from clusterctl.cli.grammar import SERVER
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode

if TYPE_CHECKING:
    from clusterctl.bootstrap.backup import Backup

FILE = click.Path(path_type=Path, dir_okay=False)
NEXT = "clusterctl store restored"


@click.group()
def command() -> None:
    """Back up the store to a file, or restore it from one."""


@command.command(cls=ClusterCommand)
@click.argument("file", type=FILE)
@click.option(
    "--with-secrets", is_flag=True, help="Include the cluster's keys and the password hashes."
)
@output_option("text", "json")
@click.pass_obj
@explained
def save(cli: CliContext, file: Path, with_secrets: bool, output: str) -> ExitCode:
    """Write a backup to FILE (mode 0600).

    The backup contains the specs, accounts, audit log, pauses, drains and sync state. Anyone who
    can read a backup with secrets can act as a server of the cluster, so protect it like a
    password.
    """
    saved = asyncio.run(_save(cli, file, with_secrets=with_secrets))
    manifest = saved.manifest
    text = f"{file}: saved {manifest.keys} keys of cluster {manifest.cluster}, {_holds(manifest)}"
    _report(output, saved, [text, omitted_text(saved.omitted)])
    return ExitCode.DONE


async def _save(cli: CliContext, file: Path, *, with_secrets: bool) -> "Backup":
    from clusterctl.bootstrap import backup
    from clusterctl.host.layout import Layout

    layout = Layout()
    files = backup.secret_files(layout) if with_secrets else {}
    async with connected(cli) as connection:
        return await backup.save(
            connection.store, connection.keys, layout, file, files, passwords=with_secrets
        )


@command.command(cls=ClusterCommand)
@click.argument("file", type=FILE)
@output_option("text", "json")
@explained
def show(file: Path, output: str) -> ExitCode:
    """Verify the backup FILE and show its contents."""
    from clusterctl.bootstrap import backup, restoring

    found = backup.read(file)
    manifest, revival = found.manifest, restoring.revival_of(found)
    text = f"cluster {manifest.cluster}, {manifest.created}, {_holds(manifest)}; checksums match"
    lines = [text, *revival_lines(revival), omitted_text(found.omitted)]
    _report(output, found, lines, revival_json(revival))
    return ExitCode.DONE


def _holds(manifest: Any) -> str:
    specs = manifest.specs_revision
    secret = "with" if manifest.has_secrets else "without"
    return f"{f'specs revision {specs}' if specs else 'no specs'}, {secret} secrets"


def _report(
    output: str, backup: "Backup", lines: list[str], more: dict[str, Any] | None = None
) -> None:
    manifest = backup.manifest
    data = manifest.model_dump(exclude={"files"}) | {"secrets": manifest.has_secrets}
    data |= {"omitted": backup.omitted, **(more or {})}
    click.echo(json.dumps(data) if output == "json" else "\n".join(lines))


@command.command(cls=ClusterCommand)
@click.argument("file", type=FILE)
@click.option(
    "--server", type=SERVER, default=None, help="Name of this server (default: as in the backup)."
)
@click.option(
    "--address",
    "addresses",
    multiple=True,
    help=(
        "Address of this server; repeat it for each network, the store's network first (default: "
        "as in the backup)."
    ),
)
@click.option(
    "--without",
    multiple=True,
    metavar="KIND/NAME",
    help=(
        "Do not restore this item, which was revoked or ended after the backup, such as token/ci "
        "or drain/n2."
    ),
)
@timeout_option("wait_s", 60.0, "Timeout for etcd to start", "--wait")
@output_option("text", "json")
@explained
def restore(
    file: Path,
    server: str | None,
    addresses: tuple[str, ...],
    without: tuple[str, ...],
    wait_s: float,
    output: str,
) -> ExitCode:
    """Create a new store on this server from FILE, after the old store was lost.

    The other servers must join the new store. No group starts until you run `clusterctl store
    restored`. If this command is interrupted, run it again.
    """
    from clusterctl.bootstrap.departed import rotate_command

    todo, count = asyncio.run(_restore(file, server, addresses, without, wait_s, output))
    name, created = todo.identity.server, todo.backup.manifest.created
    # Always warn: the record of a server that left after the backup was lost with the store.
    rotate = rotate_command(todo.backup.manifest.cluster)
    data = {"server": name, "keys": count, "endpoint": todo.endpoint, "next": NEXT}
    data |= {"omitted": todo.backup.omitted, "ifServersLeft": rotate, **revival_json(todo.revival)}
    lines = [
        f"{count} keys were restored into a new store on {name}; the agents do not use it yet",
        *revival_lines(todo.revival),
        omitted_text(todo.backup.omitted),
    ]
    lines.append(
        f"warning: a server that left or was replaced after {created} knows keys that are in use "
        "again, such as the key for synchronised files; if there is such a server, finish with: "
        f"{rotate}"
    )
    if todo.revival.accounts:
        lines.append(f"warning: users and tokens that were removed after {created} are valid again")
    lines.append(
        "next: on each other server `clusterctl cluster join - --discard-store …` with a token "
        f"from this server; then on this server `{NEXT}`"
    )
    click.echo(json.dumps(data) if output == "json" else "\n".join(lines))
    return ExitCode.DONE


async def _restore(
    file: Path,
    server: str | None,
    addresses: tuple[str, ...],
    without: tuple[str, ...],
    wait_s: float,
    output: str,
) -> tuple[Any, int]:
    from clusterctl.bootstrap import backup, restoring
    from clusterctl.host.layout import Layout

    def tell(text: str) -> None:
        if output == "text":
            click.echo(text, err=True)

    todo = restoring.plan(Layout(), backup.read(file), server, addresses, without)
    await restoring.refuse_living_store(todo)
    return todo, await restoring.restore(todo, wait_s, tell)
