"""`sync`: syncs the specs from a folder or a git branch, and controls that process."""

import asyncio
import json
import signal
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, TypeVar

import click

from clusterctl.actions.operations import DEFAULT_WAIT_S, who
from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.cli.grammar import reason_option
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.sync import control
from clusterctl.sync.branch import Branch, checked_url
from clusterctl.sync.committing import Repository
from clusterctl.sync.folder import Folder
from clusterctl.sync.origin import Origin
from clusterctl.sync.plan import Policy
from clusterctl.text.table import clean, table
from clusterctl.views.sync import circumstances, exemption_words, state_lines, sync_json
from reconciler.decide.records.sync import Exemption, SyncState
from specs.errors import nearest
from specs.scalars import format_duration

F = TypeVar("F", bound=Callable[..., Any])

MAX_EXEMPTION_S = 30 * 86400.0
_EXIT_CODES = {
    SyncState.SYNCED: ExitCode.DONE,
    SyncState.INVALID: ExitCode.USAGE,
    SyncState.UNREADABLE: ExitCode.FAILED,
}


class _FollowByDefault(click.Group):
    """Treats `sync DIR` and `sync --git URL` as `sync follow ...`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if args and args[0] not in (*self.commands, *ctx.help_option_names):
            args = ["follow", *args]
        return super().parse_args(ctx, args)


@click.group(cls=_FollowByDefault)
def command() -> None:
    """Synchronise the specs from a directory or a git branch.

    `clusterctl sync DIR` and `clusterctl sync --git URL` are short for `sync follow`.
    """


def duration_option(*names: str, least_s: float, most_s: float, **more: Any) -> Callable[[F], F]:
    """Return a command-line option that accepts a duration between a minimum and a maximum."""

    def within(_ctx: click.Context, _param: click.Parameter, value: float | None) -> float | None:
        if value is not None and not least_s <= value <= most_s:
            limits = f"{format_duration(least_s)} to {format_duration(most_s)}"
            raise click.BadParameter(f"expected {limits}")
        return value

    return click.option(*names, type=SECONDS, callback=within, show_default=True, **more)


@command.command(cls=ClusterCommand)
@click.argument("folder", metavar="[DIR]", required=False, type=click.Path(path_type=Path))
@click.option("--git", "url", metavar="URL", help="Synchronise the specs from this git repository.")
@click.option(
    "--branch",
    metavar="NAME",
    help="With --git: branch to follow (default: the repository's default branch).",
)
@click.option(
    "--path",
    default="",
    metavar="DIR",
    help="With --git: directory of the specs within the repository.",
)
@duration_option(
    "--settle",
    "settle_s",
    least_s=0,
    most_s=600,
    default="1s",
    help="How long the files must be unchanged before they are applied.",
)
@duration_option(
    "--interval",
    "interval_s",
    least_s=0.1,
    most_s=3600,
    default="15s",
    help="Interval between fetches, or between full reads of the directory.",
)
@click.option(
    "--max-removal",
    "max_removal_percent",
    type=click.IntRange(0, 100),
    default=Policy.max_removal_percent,
    show_default=True,
    metavar="PERCENT",
    help="Percentage of the objects that one change may remove without confirmation.",
)
@click.option(
    "--confirm-stops",
    is_flag=True,
    help="Require confirmation for changes that restart anything that is running.",
)
@click.option("--accept-commits", is_flag=True, help="Allow console users to commit to the source.")
@click.option("--revert", is_flag=True, help="Revert manual changes without confirmation.")
@click.option(
    "--source",
    default=Policy.source,
    show_default=True,
    help="Source to record as the objects' owner.",
)
@click.option("--once", is_flag=True, help="Apply once and exit, for use in a pipeline.")
@click.option(
    "-y", "--yes", is_flag=True, help="With --once: also apply changes that need confirmation."
)
@click.pass_obj
def follow(
    cli: CliContext,
    /,
    folder: Path | None,
    url: str | None,
    branch: str | None,
    path: str,
    settle_s: float,
    accept_commits: bool,
    **options: Any,
) -> ExitCode:
    """Continuously apply the specs in DIR or in a git branch, whenever they are complete and valid.

    This runs until it is stopped. If several syncers run, one is elected and the others stand by.
    """
    policy = Policy(**options)
    if policy.yes and not policy.once:
        raise click.UsageError(
            "--yes needs --once; to confirm a change for a running syncer, use: sync now --yes"
        )
    if not policy.source:
        raise click.UsageError("--source must not be empty")
    with ExitStack() as stack:
        origin: Origin
        if url and folder is None:
            scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="clusterctl-sync-"))
            origin = _branch(cli, url, branch, Path(path), Path(scratch))
            repository = Repository(Path(path), checked_url(url), branch)
        elif folder is not None and not (url or branch or path):
            origin, repository = _folder(cli, folder, settle_s), Repository(folder)
        else:
            raise click.UsageError("give either DIR, or --git URL [--branch NAME] [--path DIR]")
        return asyncio.run(_follow(cli, origin, policy, repository if accept_commits else None))


def _branch(cli: CliContext, url: str, branch: str | None, path: Path, scratch: Path) -> Branch:
    if path.is_absolute() or ".." in path.parts:
        raise click.UsageError("--path must be a directory inside the repository, such as prod")
    try:
        return Branch(checked_url(url), branch, path, cli.types(), scratch)
    except ValueError as error:
        raise click.UsageError(f"--git: {error}") from None


def _folder(cli: CliContext, folder: Path, settle_s: float) -> Folder:
    if not folder.is_dir():
        text = f"{folder} is not a directory{nearest(str(folder), command.commands)}"
        raise Failure(text, ExitCode.USAGE, "clusterctl sync --help")
    if (folder / "HEAD").is_file() and (folder / "objects").is_dir():
        text = f"{folder} is a bare repository"
        raise Failure(text, ExitCode.USAGE, f"clusterctl sync --git {folder}")
    return Folder(folder, cli.types(), cli.clock, settle_s)


async def _follow(
    cli: CliContext, origin: Origin, policy: Policy, commits_to: Repository | None
) -> ExitCode:
    from clusterctl.sync.syncer import SyncLoop

    async with connected(cli) as connection:
        loop = SyncLoop(
            connection, origin, policy, cli.types(), lambda line: _echo(cli, line), commits_to
        )
        running = asyncio.create_task(loop.run())
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, running.cancel)
        try:
            status = await running
        except asyncio.CancelledError:
            text = "the syncer has stopped; no change was partially applied"
            this = asyncio.current_task()
            interrupted = policy.once or (this is not None and this.cancelling())
            code = ExitCode.INTERRUPTED if interrupted else ExitCode.DONE
            raise Failure(text, code, "clusterctl sync status") from None
    if status is None:
        raise Failure("another syncer is active", ExitCode.CONFLICT, "clusterctl sync now")
    return _EXIT_CODES.get(status.state, ExitCode.REFUSED)


@command.command("status", cls=ClusterCommand)
@output_option("text", "json")
@click.pass_obj
def show_status(cli: CliContext, output: str) -> ExitCode:
    """Show the sync source and whether its specs are applied (exit 1 if not)."""

    async def work() -> control.SyncRecords:
        async with connected(cli) as connection:
            return await control.read_sync(connection)

    seen = asyncio.run(work())
    status, syncers, last = seen.status, seen.records.syncers, seen.status.baseline
    show_result(cli, seen, output)
    if output == "text" and last is not None:
        made = last.commit
        of = f", commit {made} by {made.author}: {made.subject}" if made else ""
        _echo(cli, "", f"last in sync at r{last.revision}{of}")
    if output == "text" and syncers:
        rows = sorted(
            (s.host, "elected" if n == status.syncer else "standby", s.origin, str(s.commit or ""))
            for n, s in syncers.items()
        )
        _echo(cli, "", *table(("SYNCER", "ROLE", "FOLLOWS", "COMMIT"), rows))
    well = status.state is SyncState.SYNCED and (syncers or status.once)
    return ExitCode.DONE if well else ExitCode.DIFFERENT


@command.command(cls=ClusterCommand)
@click.option("-y", "--yes", is_flag=True, help="Confirm the change that `sync status` shows.")
@duration_option(
    "--timeout", "timeout_s", least_s=0, most_s=3600, default="2m", help="How long to wait."
)
@output_option("text", "json")
@click.pass_obj
def now(cli: CliContext, yes: bool, timeout_s: float, output: str) -> ExitCode:
    """Synchronise immediately, and wait for the result."""

    async def work() -> control.SyncRecords:
        async with connected(cli) as connection:
            return await control.sync_now(connection, timeout_s, yes=yes)

    return show_result(cli, asyncio.run(work()), output)


@command.command(cls=ClusterCommand)
@duration_option(
    "--for",
    "for_s",
    least_s=1,
    most_s=MAX_EXEMPTION_S,
    help="Resume automatically after this duration.",
)
@reason_option("reason", "Reason; `clusterctl status` shows it.")
@click.pass_obj
def suspend(cli: CliContext, for_s: float | None, reason: str) -> None:
    """Suspend synchronisation until `sync resume`.

    The syncer still reports what it would change.
    """
    until = cli.clock.wall() + for_s if for_s else None
    suspension = Exemption(who=who(), why=reason, until_wall=until)

    async def work() -> None:
        async with connected(cli) as connection:
            await control.change_control(connection, lambda _: {"suspension": suspension})

    asyncio.run(work())
    _echo(cli, f"sync is suspended {exemption_words(suspension)}")


@command.command(cls=ClusterCommand)
@click.pass_obj
def resume(cli: CliContext) -> None:
    """Resume synchronisation, and show the result."""

    async def work() -> None:
        async with connected(cli) as connection:
            before = await control.change_control(connection, lambda _: {"suspension": None})
            was = before.suspended(cli.clock.wall())
            _echo(cli, "sync is resumed" if was else "sync was not suspended")
            await show_next_sync(cli, connection)

    asyncio.run(work())


@command.command(cls=ClusterCommand)
@click.pass_obj
def forget(cli: CliContext) -> None:
    """Detach the cluster from its sync source.

    The specs are kept, and `apply` may change them again.
    """

    async def work() -> None:
        async with connected(cli) as connection:
            status = await control.forget(connection)
        _echo(cli, f"the cluster is no longer synchronised from {status.origin}")

    asyncio.run(work())


async def show_next_sync(cli: CliContext, connection: Connection) -> None:
    """Print the result of the next sync after the sync settings changed, if a syncer is running."""
    if (await control.read_sync(connection)).records.syncers:
        show_result(cli, await control.sync_now(connection, DEFAULT_WAIT_S), "text")


def show_result(cli: CliContext, seen: control.SyncRecords, output: str) -> ExitCode:
    status, wall = seen.status, cli.clock.wall()
    if output == "json":
        click.echo(json.dumps(sync_json(seen.records, status, wall), indent=2))
    else:
        _echo(cli, *state_lines(status))
        for subject, text, next_command in circumstances(seen.records, wall):
            _echo(cli, f"{subject}: {text}")
            if next_command != status.next_command:
                _echo(cli, f"  next: {next_command}")
    return _EXIT_CODES.get(status.state, ExitCode.REFUSED)


def _echo(cli: CliContext, *lines: str) -> None:
    for line in lines:
        click.echo(cli.style.plain(clean(line)))
