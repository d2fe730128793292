"""`config`: lists, compares and restores the versions of a `config-sync` resource."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress

import click

from clusterctl.actions.operations import who
from clusterctl.bootstrap.protection import open_archive, reset_files_key
from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.grammar import RESOURCE
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.render.config_diff import diff_lines
from clusterctl.text.table import clean, table
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.group import iso
from reconciler.config_sync.archive import (
    ArchiveError,
    ConfigArchive,
    DamagedHead,
    Overtaken,
    Version,
)
from reconciler.config_sync.manifest import Manifest, differences
from specs.errors import suggestion

LOOK_EVERY_S = 0.05


class VersionNumber(click.ParamType[int]):
    """A parameter type for the number of a file version, written as `7` or `v7`."""

    name = "version"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        digits = str(value).removeprefix("v")
        if digits.isdecimal() and len(digits) < 20:
            return int(digits)
        return self.fail(f"{value!r} is not a version, write it as 7 or v7", param, ctx)


_resource = click.argument("resource", type=RESOURCE)
_secrets = click.option(
    "--show-secrets",
    is_flag=True,
    help="Also show the contents of files that are not world-readable.",
)


@click.group()
def command() -> None:
    """List, compare and restore the file versions of a config-sync resource."""


@command.command(cls=ClusterCommand)
@_resource
@output_option("text", "json")
@click.pass_obj
def history(cli: CliContext, resource: str, output: str) -> ExitCode:
    """List the versions of RESOURCE, newest first."""

    async def work(_: Connection, archive: ConfigArchive) -> ExitCode:
        versions, pending = archive.head.versions[::-1], archive.head.pending
        if output == "json":
            found = [_document(one, pending=pending and one is versions[0]) for one in versions]
            click.echo(json.dumps(found, indent=2))
            return ExitCode.DONE
        rows = [
            (f"v{v.number}", iso(v.wall) or "-", clean(v.author), _summary(v)) for v in versions
        ]
        for line in table(("VERSION", "TIME", "BY", "CHANGES"), rows):
            click.echo(cli.style.plain(line))
        if pending:
            click.echo(f"no server has written version v{versions[0].number} to disk yet", err=True)
        return ExitCode.DONE

    return _with_archive(cli, resource, work)


@command.command(cls=ClusterCommand)
@_resource
@click.argument("old", type=VersionNumber(), required=False)
@click.argument("new", type=VersionNumber(), required=False)
@_secrets
@click.pass_obj
def diff(
    cli: CliContext, resource: str, old: int | None, new: int | None, show_secrets: bool
) -> ExitCode:
    """Show the changes from version OLD to NEW (exit 1 if there are any).

    NEW defaults to the latest version. Without OLD and NEW, this shows the latest change.
    """

    async def work(_: Connection, archive: ConfigArchive) -> ExitCode:
        *earlier, newest = archive.head.versions
        first = next(reversed(earlier), None) if old is None else _version(archive, resource, old)
        second = newest if new is None else _version(archive, resource, new)
        differs = await _show(cli, archive, first, second, secrets=show_secrets)
        return ExitCode.DIFFERENT if differs else ExitCode.DONE

    return _with_archive(cli, resource, work)


@command.command(cls=ClusterCommand)
@_resource
@click.option("--to", "number", type=VersionNumber(), required=True, help="Version to restore.")
@click.option("--dry-run", is_flag=True, help="Show what would change, but change nothing.")
@click.option("--timeout", type=SECONDS, default="30s", help="Timeout for the server's response.")
@_secrets
@click.pass_obj
def restore(
    cli: CliContext, resource: str, number: int, dry_run: bool, timeout: float, show_secrets: bool
) -> ExitCode:
    """Restore the files of RESOURCE from an earlier version, as a new version.

    The server that runs the resource writes the files immediately. No program is restarted or
    reloaded.
    """

    async def work(connection: Connection, archive: ConfigArchive) -> ExitCode:
        old = _version(archive, resource, number)
        if dry_run:
            await _show(cli, archive, archive.head.versions[-1], old, secrets=show_secrets)
            click.echo(f"the files would go back to v{number}")
            return ExitCode.DONE
        new = await archive.choose(old, who(), connection.clock.wall())
        name, server = f"v{new.number} (as v{number})", await _running_on(connection, resource)
        if server is None:
            click.echo(f"{name} will be written at the next start of {resource}")
            return ExitCode.DONE
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                while archive.head.pending:
                    await connection.clock.sleep(LOOK_EVERY_S)
                    await archive.refresh()
        if archive.head.pending:
            message = f"{name} is stored, but {server} has not written it yet, and keeps trying"
            raise Failure(message, ExitCode.TIMEOUT, "clusterctl events")
        click.echo(f"{name} was written on {server}; programs may need a reload to read it")
        return ExitCode.DONE

    return _with_archive(cli, resource, work)


@command.command(cls=ClusterCommand)
@_resource
@click.option(
    "--yes-i-mean",
    "said",
    metavar="RESOURCE",
    help="Confirm by repeating the name, if the resource still exists.",
)
@click.pass_obj
def forget(cli: CliContext, resource: str, said: str | None) -> ExitCode:
    """Remove all versions of a deleted RESOURCE from the store.

    The files on the servers are kept. If the list of versions is damaged, this also works while
    RESOURCE exists. The server that runs the resource, or starts it next, then publishes its files
    as the first version.
    """

    async def forget_damaged() -> bool:
        async with connected(cli) as connection:
            archive = open_archive(connection, resource)
            try:
                await archive.refresh()
            except DamagedHead as damage:
                if said != resource and resource in await _resources(cli, connection):
                    message = (
                        f"refused: the files of the server that runs or next starts {resource} "
                        "would replace those of all others, even if they are outdated; check them"
                    )
                    again = f"clusterctl config forget {resource} --yes-i-mean {resource}"
                    raise Failure(message, ExitCode.REFUSED, again) from None
                await archive.forget(damage.unchanged)
                return True
            except ArchiveError:
                pass  # reported below
            return False

    async def work(connection: Connection, archive: ConfigArchive) -> ExitCode:
        if resource in await _resources(cli, connection):
            message = f"{resource} still exists, so its stored versions are still needed"
            raise Failure(message, ExitCode.REFUSED, f"clusterctl delete resource/{resource}")
        await archive.forget()
        click.echo(f"all versions of {resource} were removed")
        return ExitCode.DONE

    if asyncio.run(forget_damaged()):
        click.echo(f"all versions of {resource} were removed")
        return ExitCode.DONE
    return _with_archive(cli, resource, work)


@command.command("reset-key", cls=ClusterCommand)
@click.option(
    "--yes-i-mean", "said", metavar="CLUSTER", help="Confirm by repeating the cluster's name."
)
@click.pass_obj
def reset_key(cli: CliContext, said: str | None) -> ExitCode:
    """Reset file synchronisation after its encryption key was lost.

    This deletes the stored versions that no server can decrypt. The files on the servers are kept.
    The server that runs a resource, or starts it next, then publishes its files as the first
    version.
    """

    async def work() -> list[str]:
        async with connected(cli) as connection:
            return await reset_files_key(connection, confirmed=said == connection.keys.cluster)

    for resource in asyncio.run(work()):
        click.echo(f"all versions of {resource} were removed")
    click.echo("next: clusterctl backup save FILE --with-secrets")
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.pass_obj
def allow(cli: CliContext) -> ExitCode:
    """Allow servers that joined under version 0.1.0 to store config-sync files in etcd.

    Run this once after upgrading from 0.1.0.
    """

    async def work() -> None:
        from clusterctl.bootstrap import departed
        from clusterctl.bootstrap.etcd_member import admit_agent
        from clusterctl.bootstrap.leaving import open_admin

        async with connected(cli) as connection:
            servers = (await read_cluster_state(connection)).refs("Server")
            gone = await departed.read(connection.store, connection.keys)
            admin = open_admin(connection.settings.endpoints, connection.settings.tls)
            try:
                for server in servers:
                    if server.name in gone:  # Only a join may end its read-only access.
                        click.echo(
                            f"{server.name} is skipped: the server was declared lost or was "
                            "replaced"
                        )
                        continue
                    await admit_agent(admin, connection.keys, server.name)
                    click.echo(f"{server.name} may now publish synchronised files")
            finally:
                await admin.close()

    asyncio.run(work())
    return ExitCode.DONE


def _with_archive(
    cli: CliContext, resource: str, work: Callable[[Connection, ConfigArchive], Awaitable[ExitCode]]
) -> ExitCode:
    """Call `work` with the resource's archive of file versions, which must not be empty."""

    async def opened() -> ExitCode:
        async with connected(cli) as connection:
            archive = open_archive(connection, resource)
            await archive.refresh()
            if archive.head.versions:
                return await work(connection, archive)
            known = await _resources(cli, connection)
        if resource in known:
            message = (
                f"{resource} has no stored version yet: the first version is published when the "
                "resource starts"
            )
            raise Failure(message, ExitCode.FAILED, "clusterctl status")
        message = f"there is no config-sync resource {resource!r}{suggestion(resource, known)}"
        raise Failure(message, ExitCode.USAGE, "clusterctl get resources")

    try:
        return asyncio.run(opened())
    except ArchiveError as error:
        code = ExitCode.CONFLICT if isinstance(error, Overtaken) else ExitCode.FAILED
        raise Failure(str(error), code, f"clusterctl config history {resource}") from None


async def _resources(cli: CliContext, connection: Connection) -> list[str]:
    specs = (await read_cluster_state(connection, ("Resource",), cli.types())).specs
    found = specs.resources.items() if specs else ()
    return [name for name, resource in found if resource.spec.type == "config-sync"]


async def _running_on(connection: Connection, resource: str) -> str | None:
    records = (await read_cluster_state(connection)).records
    for group, ownership in records.groups.items():
        status = records.group_status.get((ownership.owner or "", group))
        if status and any((r.name, r.state) == (resource, "active") for r in status.resources):
            return ownership.owner
    return None


def _version(archive: ConfigArchive, resource: str, number: int) -> Version:
    versions = {version.number: version for version in archive.head.versions}
    if number not in versions:
        message = f"{resource} has no version v{number}, only v{min(versions)} to v{max(versions)}"
        raise Failure(message, ExitCode.USAGE, f"clusterctl config history {resource}")
    return versions[number]


async def _show(
    cli: CliContext, archive: ConfigArchive, old: Version | None, new: Version, *, secrets: bool
) -> bool:
    """Print the differences between two file versions, and return whether there are any."""
    before, after = await archive.manifest(old) if old else Manifest(), await archive.manifest(new)
    pairs = differences(before.entries, after.entries)
    contents = await archive.contents(entry.digest for pair in pairs for entry in pair if entry)
    for line in diff_lines(before, after, contents, secrets=secrets):
        click.echo(cli.style.plain(line))
    return bool(pairs)


def _summary(version: Version) -> str:
    more = version.changes - len(version.changed)
    names = clean(", ".join(version.changed)) + (f" and {more} more" if more else "")
    return f"as v{version.restored}: {names or 'nothing'}" if version.restored else names


def _document(version: Version, *, pending: bool) -> dict[str, object]:
    return {
        "version": version.number,
        "time": iso(version.wall),
        "author": version.author,
        "epoch": version.epoch or None,
        "restored": version.restored or None,
        "pending": pending,
        "changes": version.changes,
        "changed": version.changed,
    }
