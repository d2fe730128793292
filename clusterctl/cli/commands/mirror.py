"""`mirror`: shows, resynchronises and verifies mirrored disks, and chooses which copy is valid."""

import asyncio
import json
import sys
from collections.abc import Awaitable, Callable
from typing import Any

import click

from clusterctl.actions.operations import finished
from clusterctl.actions.verbs import Call, action_of, check, perform
from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.grammar import RESOURCE, SERVER, aliased_option, watch_option
from clusterctl.cli.mirror_progress import follow_mirror, in_sync
from clusterctl.cli.operations import OperationOptions, carry_out, operation_options
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.render.mirrors import checked, details, rows
from clusterctl.render.progress import ProgressLine
from clusterctl.views.cluster_state import ClusterState, follow, read_cluster_state
from clusterctl.views.mirror import MirrorView
from clusterctl.views.mirrors import KINDS, mirrors_of, view_of
from reconciler.decide.records import OperationPhase

_OTHER = click.option(
    "--server",
    type=SERVER,
    metavar="NAME",
    help="Server that holds the copy to act on (default: the secondary).",
)


@click.group()
def command() -> None:
    """Show, resynchronise, verify and repair mirrored disks."""


# -- seeing ----------------------------------------------------------------------------------------


@command.command(cls=ClusterCommand, short_help="Show all mirrors, or the details of one.")
@click.argument("name", type=RESOURCE, required=False)
@watch_option("watch", "Keep running and show each change.")
@output_option("text", "json")
@click.pass_obj
def status(cli: CliContext, name: str | None, watch: bool, output: str) -> ExitCode:
    """Show all mirrors, or the details of one: resync progress and the age of each copy."""

    async def work() -> None:
        async with connected(cli) as connection:
            if not watch:
                _show(cli, await read_cluster_state(connection, KINDS, cli.types()), name, output)
                return
            shown = ""
            async for cluster in follow(connection, KINDS, cli.types()):
                shown = _show(cli, cluster, name, output, shown)

    asyncio.run(work())
    return ExitCode.DONE


def _show(
    cli: CliContext, cluster: ClusterState, name: str | None, output: str, before: str | None = None
) -> str:
    """Return the mirrors' current state, and print it unless it equals the state `before`."""
    views = [view_of(cluster, name)] if name else mirrors_of(cluster)
    if output == "json":
        found: Any = views[0].to_json() if name else [view.to_json() for view in views]
        text = json.dumps(found, indent=2 if before is None else None)
    elif name:
        text = _plain(cli, details(views[0], cluster.wall, cli.style))
    else:
        lines = rows(views, cluster.wall, cli.style) if views else ["there are no mirrored disks"]
        text = _plain(cli, lines)
    if text == before:
        return text
    clear = before is not None and output == "text" and sys.stdout.isatty()
    apart = "\n" if before and output == "text" and not clear else ""
    click.echo(("\x1b[H\x1b[J" if clear else apart) + text)
    return text


def _plain(cli: CliContext, lines: list[str]) -> str:
    return "\n".join(cli.style.plain(line) for line in lines)


# -- copying and comparing -------------------------------------------------------------------------


@command.command(cls=ClusterCommand)
@click.argument("name", type=RESOURCE)
@click.option("--full", is_flag=True, help="Copy all blocks, even identical ones.")
@click.option(
    "--checksum",
    is_flag=True,
    help="Compare both copies, and transfer only the blocks that differ.",
)
@operation_options
@click.pass_obj
def resync(
    cli: CliContext, name: str, full: bool, checksum: bool, options: OperationOptions
) -> ExitCode:
    """Resynchronise the secondary now.

    This also happens automatically on every reconnect. --timeout limits the wait for the resync to
    start, not for it to finish.
    """

    async def done(connection: Connection, _number: str) -> MirrorView:
        def judge(view: MirrorView) -> bool:
            running = view.check is not None
            return not running and in_sync(view)

        return await follow_mirror(connection, cli.types(), name, judge, ProgressLine(cli.style))

    def result(view: MirrorView) -> str:
        return f"{' and '.join(view.holders)} have all data of {view.name}"

    if full and checksum:
        text = (
            "--full and --checksum cannot be combined: --full copies everything without comparing"
        )
        raise Failure(text, ExitCode.USAGE, "clusterctl mirror resync --help")
    how = "full" if full else "checksum" if checksum else "difference"
    return _operate(cli, "mirror-resync", name, options, {"how": how}, done, result)


@command.command(cls=ClusterCommand)
@click.argument("name", type=RESOURCE)
@operation_options
@click.pass_obj
def verify(cli: CliContext, name: str, options: OperationOptions) -> ExitCode:
    """Compare both copies while the disk is in use (exit 1 if they differ)."""

    async def done(connection: Connection, number: str) -> MirrorView:
        def judge(view: MirrorView) -> bool:
            found = view.last_check
            return found is not None and found.operation == number and bool(found.ended)

        return await follow_mirror(connection, cli.types(), name, judge, ProgressLine(cli.style))

    def result(view: MirrorView) -> str:
        found = view.last_check
        if found is not None and found.ended != "done":
            raise Failure(f"failed: {checked(view)}", ExitCode.FAILED, _look(name))
        return f"{view.name}: {checked(view)}"

    def code(view: MirrorView) -> ExitCode:
        equal = view.last_check is None or view.last_check.different == 0
        return ExitCode.DONE if equal else ExitCode.DIFFERENT

    return _operate(cli, "mirror-verify", name, options, {}, done, result, code)


class _Rate(click.ParamType[int]):
    name = "size"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        from specs.scalars import parse_size

        if value == "none":
            return 0
        try:
            return parse_size(value)
        except ValueError as error:
            self.fail(f"{error}, or none", param, ctx)


@command.command(cls=ClusterCommand, short_help="Limit the resync rate temporarily.")
@click.argument("name", type=RESOURCE)
@click.argument("rate", type=_Rate(), metavar="SIZE|none")
@operation_options
@click.pass_obj
def limit(cli: CliContext, name: str, rate: int, options: OperationOptions) -> ExitCode:
    """Limit the resync rate to SIZE per second, such as 50MiB, until the disk is restarted.

    For a permanent limit, set the resource's `copyLimit`.
    """
    return _operate(cli, "mirror-limit", name, options, {"limit": rate})


# -- sides -----------------------------------------------------------------------------------------


@command.command(cls=ClusterCommand)
@click.argument("name", type=RESOURCE)
@aliased_option(
    "--for",
    "for_s",
    aliases=("--ttl",),
    type=SECONDS,
    default=3600.0,
    metavar="DURATION",
    help="Time after which the isolated copy rejoins the mirror (default 1h).",
)
@_OTHER
@operation_options
@click.pass_obj
def isolate(
    cli: CliContext, name: str, for_s: float, server: str | None, options: OperationOptions
) -> ExitCode:
    """Detach the secondary as a snapshot for a backup.

    The secondary rejoins the mirror automatically after the time given by --for. Until then, the
    group cannot fail over to that server, because only the primary has all data. To read the
    snapshot without changing it: mount -o ro,noload,loop FILE DIRECTORY.
    """
    return _of_side(cli, "mirror-isolate", name, server, options, seconds=for_s)


@command.command(cls=ClusterCommand)
@click.argument("name", type=RESOURCE)
@_OTHER
@operation_options
@click.pass_obj
def rejoin(cli: CliContext, name: str, server: str | None, options: OperationOptions) -> ExitCode:
    """End `mirror isolate`.

    The copy receives the changes that it missed, and becomes the secondary again.
    """
    return _of_side(cli, "mirror-rejoin", name, server, options)


@command.command(cls=ClusterCommand, short_help="Overwrite one copy with the other.")
@click.argument("name", type=RESOURCE)
@click.option(
    "--server", type=SERVER, required=True, metavar="NAME", help="Server whose copy is overwritten."
)
@operation_options
@click.pass_obj
def discard(cli: CliContext, name: str, server: str, options: OperationOptions) -> ExitCode:
    """Overwrite one copy with the other. Data that exists only in the overwritten copy is lost.

    Use this after a split brain, or for a disk that contains data from outside this mirror. It is
    refused for the primary, and for the only copy that has all acknowledged data.
    """
    return _of_side(cli, "mirror-discard", name, server, options)


@command.command(cls=ClusterCommand, short_help="Promote a copy that is missing acknowledged data.")
@click.argument("name", type=RESOURCE)
@click.option(
    "--server", type=SERVER, required=True, metavar="NAME", help="Server whose copy is promoted."
)
@click.option(
    "--accept-data-loss",
    "accepted",
    is_flag=True,
    help="Accept that the changes in the other copy are lost.",
)
@operation_options
@click.pass_obj
def promote(
    cli: CliContext, name: str, server: str, accepted: bool, options: OperationOptions
) -> ExitCode:
    """Promote a copy that is missing acknowledged data, if the complete copy is lost for good.

    This is refused while a server runs the group, and while a server with all data is online. The
    user and the reason are recorded in the mirror's record and in the events.
    """
    if not accepted:
        raise Failure(
            f"refused: {server} may lack data that was acknowledged",
            ExitCode.REFUSED,
            f"clusterctl mirror promote {name} --server {server} --accept-data-loss",
        )
    return _of_side(cli, "mirror-promote", name, server, options, accept_data_loss=True)


# -- operations ------------------------------------------------------------------------------------

Done = Callable[[Connection, str], Awaitable[MirrorView]]


def _look(name: str) -> str:
    return f"clusterctl mirror status {name}"


def _of_side(
    cli: CliContext,
    verb: str,
    name: str,
    server: str | None,
    options: OperationOptions,
    **fields: Any,
) -> ExitCode:
    return _operate(cli, verb, name, options, {**fields, "to": server})


def _operate(
    cli: CliContext,
    verb: str,
    name: str,
    options: OperationOptions,
    fields: dict[str, Any],
    done: Done | None = None,
    result: Callable[[MirrorView], str] | None = None,
    code: Callable[[MirrorView], ExitCode] | None = None,
) -> ExitCode:
    """Perform one of the actions in `VERBS` on a mirror, and print its result.

    `fields` are passed to `Action`.

    Some operations only start a resync or a comparison. For those, `done` waits until the resync or
    comparison has finished, `result` describes the outcome, and `code` returns the exit code.
    """

    async def work() -> ExitCode:
        async with connected(cli) as connection:
            cluster = await read_cluster_state(connection, KINDS, cli.types())
            view = view_of(cluster, name)
            if fields.get("to", "") is None:
                fields["to"] = _other_side(view)
            action = action_of(verb, Ref("Resource", view.name), why=options.why, **fields)
            call = Call(action, connection, cli.types, cluster)
            check(call)
            number = await perform(call)
            if done is None or result is None or not options.wait:
                return await carry_out(connection, cli, number, options)
            operation = await finished(connection, number, options.timeout_s)
            if operation.phase is not OperationPhase.DONE:
                # The operation failed, so this does not wait, but reports why.
                return await carry_out(connection, cli, number, options)
            view = await done(connection, number)
            if options.output == "json":
                click.echo(json.dumps(view.to_json()))
            else:
                is_well = code is None or code(view) is ExitCode.DONE
                word = "done" if is_well else "warning"
                click.echo(cli.style.plain(cli.style.mark(word, result(view))))
                if not is_well and view.next_command:
                    click.echo(f"next: {view.next_command}", err=True)
            return code(view) if code else ExitCode.DONE

    return asyncio.run(work())


def _other_side(view: MirrorView) -> str:
    other = view.other
    if other is None or view.serving is None:
        names = ", ".join(side.server for side in view.sides)
        raise Failure(f"choose a copy with --server ({names})", ExitCode.USAGE, _look(view.name))
    return other.server
