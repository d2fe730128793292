"""`store`: rebuilds a lost store, accepts a restored store, and frees space in a full store."""

import asyncio
import json
import sys
from typing import TYPE_CHECKING

import click

from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.grammar import SERVER
from clusterctl.cli.store_recover import recover
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.views.cluster_state import read_run
from reconciler.ports.store import DAMAGED

if TYPE_CHECKING:
    from collections.abc import Sequence

    from reconciler.adapters.etcd.space import Usage


@click.group()
def command() -> None:
    """Recover, repair or protect the store."""


command.add_command(recover)


@command.command(cls=ClusterCommand)
@click.option(
    "--yes-i-mean", "said", metavar="CLUSTER", help="Confirm by repeating the cluster's name."
)
@click.option(
    "--without",
    type=SERVER,
    multiple=True,
    metavar="SERVER",
    help="Do not wait for the given server to report its state.",
)
@click.option(
    "--off",
    type=SERVER,
    multiple=True,
    metavar="SERVER",
    help="Confirm that the given server, which is not in the specs, is powered off.",
)
@click.option(
    "--timeout",
    "timeout_s",
    type=SECONDS,
    default="60s",
    metavar="DURATION",
    help="Timeout for the servers' reports (default 60s).",
)
@output_option("text", "json")
@click.pass_obj
def restored(
    cli: CliContext,
    said: str | None,
    without: tuple[str, ...],
    off: tuple[str, ...],
    timeout_s: float,
    output: str,
) -> ExitCode:
    """Allow the cluster to use a store that was restored from a backup.

    Running groups are stopped, because their owners are no longer known. They start again once
    every server is proven to run nothing from before the restore: by its own report, by a fence, or
    by `fence confirm`.
    """
    return asyncio.run(_restored(cli, said, without, off, timeout_s, output))


async def _restored(
    cli: CliContext,
    said: str | None,
    without: tuple[str, ...],
    off: tuple[str, ...],
    timeout_s: float,
    output: str,
) -> ExitCode:
    from clusterctl.bootstrap import store_restore

    async with connected(cli) as connection:
        life = (await read_run(connection)).store_life
        if _is_confirmed(connection, life):
            click.echo(
                "the restore is already confirmed; waiting until all servers are proven stopped",
                err=True,
            )
        else:
            store_restore.require_doubt(connection, life)
            _require_name(connection.keys.cluster, said)
            records, servers = await store_restore.wait_for_servers(
                connection, without, timeout_s / 2
            )
            life = store_restore.next_life(connection, records, servers, without, off)
            await store_restore.confirm_restore(connection, life)
        left = await store_restore.until_proven(connection, timeout_s)
        generation = life.generation if life else 0
        if output == "json":
            click.echo(json.dumps({"generation": generation, "inDoubt": list(left)}))
        if left:
            raise Failure(
                f"generation {generation} has begun; groups from before the restore may still be "
                f"running on {', '.join(left)}",
                ExitCode.TIMEOUT,
                f"start the server's agent, or: clusterctl fence confirm {left[0]}",
            )
        if output != "json":
            text = f"generation {generation} has begun; nothing from before the restore still runs"
            click.echo(cli.style.plain(cli.style.mark("done", text)))
    return ExitCode.DONE


def _is_confirmed(connection: Connection, life: object) -> bool:
    from reconciler.decide.records import StoreLife

    return (
        isinstance(life, StoreLife)
        and life.store_id == connection.store.store_id
        and bool(life.doubted)
    )


def _require_name(cluster: str, said: str | None) -> None:
    """Raise `Failure` (exit 5) unless the user has confirmed by typing the cluster's name."""
    what = f"This stops everything that cluster {cluster} runs, and starts it again."
    if said is None and sys.stdin.isatty():
        said = click.prompt(f"{what} Type the cluster's name to continue", err=True)
    if said != cluster:
        text = f"refused: {what} Confirm with --yes-i-mean {cluster}"
        raise Failure(text, ExitCode.REFUSED)


@command.command(cls=ClusterCommand)
@click.option("--anyway", is_flag=True, help="Repair even if the store accepts writes.")
@output_option("text", "json")
@click.pass_obj
def repair(cli: CliContext, anyway: bool, output: str) -> ExitCode:
    """Free space in a full store, so that it accepts writes again.

    This compacts the store's history, defragments each member, and clears the alarm. Current data
    is kept. Each member is unavailable for a few seconds, the leader last. All members must be
    reachable.
    """
    return asyncio.run(_repair(cli, output, anyway=anyway))


async def _repair(cli: CliContext, output: str, *, anyway: bool) -> ExitCode:
    from clusterctl.bootstrap import pair_repair

    async with connected(cli) as connection:
        alarms = {m.alarm for m in await connection.store.members() if m.alarm}
        records = await read_run(connection)
    if DAMAGED in alarms:
        text = f"refused: {DAMAGED}; a damaged store member cannot be repaired and must be replaced"
        raise Failure(text, ExitCode.REFUSED, "clusterctl doctor")
    if not alarms and not anyway:
        if output == "json":
            click.echo(json.dumps({"repaired": False, "members": []}))
        else:
            click.echo(cli.style.plain(cli.style.mark("ok", "the store already accepts writes")))
        return ExitCode.DONE
    before, after = await _make_space(cli, pair_repair.running_spare(cli.layout, records))
    if alarms and records.spare is not None and records.spare.member:
        async with connected(cli) as connection:
            await pair_repair.renew_spare(connection, lambda text: click.echo(text, err=True))
    if output == "json":
        sizes = {one.server: one for one in before}
        shown = [
            {"server": one.server, "bytesBefore": sizes[one.server].size, "bytes": one.size}
            for one in after
            if one.server in sizes
        ]
        click.echo(json.dumps({"repaired": True, "members": shown}))
        return ExitCode.DONE
    was, now = max(one.size for one in before), max(one.size for one in after)
    text = f"the store accepts writes again: its size was {_mib(was)}, and is now {_mib(now)}"
    click.echo(cli.style.plain(cli.style.mark("done", text)))
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.pass_obj
def protect(cli: CliContext) -> ExitCode:
    """Encrypt synchronised files, and hide password hashes from agents.

    Run this once on a server, after upgrading all servers from 0.2.0 or older. Those versions
    cannot be used afterwards. Nothing restarts.
    """
    from clusterctl.bootstrap import protection

    async def work() -> None:
        async with connected(cli) as connection:
            await protection.protect(connection)

    asyncio.run(work())
    click.echo(cli.style.plain(cli.style.mark("done", "files and passwords are now protected")))
    return ExitCode.DONE


def _mib(size: int) -> str:
    return f"{size / 1024**2:.1f} MiB"


async def _make_space(cli: CliContext, spare_url: str) -> "tuple[Sequence[Usage], Sequence[Usage]]":
    from reconciler.adapters.etcd.endpoints import TlsFiles
    from reconciler.adapters.etcd.space import StoreSpace

    settings = cli.settings()
    tls = settings.tls
    space = StoreSpace(settings.endpoints, TlsFiles(tls.ca, tls.cert, tls.key) if tls else None)
    try:
        return await space.repair(lambda text: click.echo(text, err=True), spare_url)
    finally:
        await space.close()
