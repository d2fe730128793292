"""Runs `clusterctl`: finds commands by file, and ends every failure with one sentence.

A command is `clusterctl/cli/commands/<name>.py` with a `command`. It is imported only when it is
used.
"""

import contextlib
import gc
import importlib
import importlib.util
import logging
import os
import sys
import traceback
from collections.abc import Sequence
from typing import Any

import click

from clusterctl.cli.global_options import global_options
from clusterctl.cli.terminal import in_chosen_language
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure, explained

_SIGPIPE_STATUS = 141  # what a shell reports for a program that lost its reader
_OBJECTS_BETWEEN_COLLECTIONS = 100_000  # imports make many objects and no garbage

# Short help is kept here, so that `--help` and completion import no command.
COMMANDS: dict[str, dict[str, str]] = {
    "Specs": {
        "apply": "Apply specs from files to the cluster.",
        "create": "Print the YAML of a new group, with comments.",
        "diff": "Show what apply would change (exit 1 if anything).",
        "plan": "Show what apply would stop and start, and for how long.",
        "check": "Check spec files without a cluster.",
        "validate": "The same as check.",
        "edit": "Change an object in an editor.",
        "set": "Change single fields of an object.",
        "drift": "Compare the files with the specs, and those with the servers.",
        "convert": "Rewrite spec files in their usual form.",
        "delete": "Delete an object that is no longer used.",
        "history": "List the revisions of the specs.",
        "rollback": "Go back to the specs of an earlier revision.",
        "sync": "Follow a folder or a branch of git.",
        "override": "Hold one object off the followed files for a time.",
        "schema": "Print the JSON Schema of a kind.",
        "explain": "Explain a kind or a field of a spec.",
    },
    "See": {
        "status": "Show the whole cluster on one screen, worst first.",
        "get": "List objects with their state.",
        "top": "Show live what servers and resources use.",
        "topology": "Show servers, groups and resources as a tree.",
        "logs": "Show the output of programs, from all servers.",
        "describe": "Show everything about one object.",
        "why": "Explain the last decision about an object.",
        "events": "Show what happened, in order of time.",
        "doctor": "Check whether the next failover would work (exit 1 if not).",
        "wait": "Wait until an object reaches a state.",
    },
    "Operate": {
        "move": "Move a group to another server.",
        "start": "Start a group or a resource.",
        "stop": "Stop a group or a resource, and keep it stopped.",
        "operation": "List open operations, or cancel one.",
        "clear": "Forget the failures of a group, so that it can start again.",
        "barrier": "Start groups without waiting for missing servers.",
        "fence": "Power off a server, test fencing, or confirm a server off.",
        "mirror": "Show mirrored disks; copy, compare, or choose a side.",
        "config": "List, compare and restore versions of synchronised files.",
        "event": "Post a message or a failure from outside.",
        "notify": "Send a test notice, or switch a warning lamp off.",
        "agent": "Put an agent on hold for maintenance; show all agents.",
        "drain": "Move all groups off a server, and keep it free.",
        "undrain": "Let a drained server take groups again.",
        "pause": "Start, stop, move and fence nothing for a time.",
        "resume": "Say what the end of a pause would do, and end it.",
        "update": "Update the servers one at a time.",
        "server": "Reboot a server or shut it down, in a safe order.",
    },
    "Look ahead": {
        "simulate": "Tell what faults would do (exit 1 if a group stays down).",
        "rehearse": "Try faults in a lab that is made of your specs.",
        "replay": "Make a past decision again, from its inputs.",
    },
    "Servers": {
        "cluster": "Create a cluster, join servers to it, or shut it down.",
        "cert": "Show and renew the certificates of servers.",
        "backup": "Back up the store, and restore it.",
        "store": "Confirm a restored store; free space in the store.",
        "disk": "Prepare a shared device for heartbeats.",
        "volume": "Protect the cluster's disks on this server, or unlock one.",
        "lab": "Run a cluster of simulated servers on this machine.",
        "demo": "Watch a failover in a lab.",
    },
    "Console and API": {
        "console": "Print a link that opens the console in a browser.",
        "user": "Add, change and remove people who may log in.",
        "token": "Create and revoke tokens for programs.",
        "audit": "Show who did what.",
    },
    "Help": {
        "completion": "Print a shell completion script.",
        "report": "Write an archive for support, without secrets.",
        "version": "Print versions.",
    },
}


class LazyCommands(click.Group):
    """Finds each command in the module of its name."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002
        return [name for names in COMMANDS.values() for name in names if _installed(name)]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if not any(cmd_name in names for names in COMMANDS.values()) or not _installed(cmd_name):
            return None
        module = importlib.import_module(f"clusterctl.cli.commands.{cmd_name}")
        command = module.command
        if not isinstance(command, click.Command):
            raise TypeError(f"{module.__name__}.command is not a command")
        if ctx.resilient_parsing:  # a shell asks for completions
            from clusterctl.cli.completion import complete_names

            complete_names(command)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        try:
            return super().resolve_command(ctx, args)
        except click.exceptions.NoSuchCommand as error:
            from specs.errors import nearest

            hint = nearest(args[0], self.list_commands(ctx))
            raise click.UsageError(f"no such command: {args[0]}{hint}", ctx) from error

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:  # noqa: ARG002
        for heading, names in COMMANDS.items():
            rows = [(name, text) for name, text in names.items() if _installed(name)]
            with formatter.section(heading):
                formatter.write_dl(rows)


def _installed(name: str) -> bool:
    return importlib.util.find_spec(f"clusterctl.cli.commands.{name}") is not None


@click.command(
    cls=LazyCommands,
    params=global_options(top=True),
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
)
@click.version_option(package_name="clusterctl", message="clusterctl %(version)s")
def cli() -> None:
    """Run high-availability clusters on plain Linux servers, from declared specs."""


@in_chosen_language()
def run(argv: Sequence[str], cli_context: CliContext | None = None) -> int:
    """Run one command line and return its exit status. This never raises, and prints a traceback
    only with --debug."""
    context = cli_context or CliContext()
    # Libraries may warn on their own; a user reads our sentence only.
    if not logging.getLogger().handlers:
        logging.getLogger().addHandler(logging.NullHandler())
    try:
        return _invoke(list(argv), context)
    except BrokenPipeError:
        with contextlib.suppress(OSError):
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return _SIGPIPE_STATUS
    except SystemExit as error:
        return error.code if isinstance(error.code, int) else ExitCode.FAILED
    except BaseException as error:  # noqa: BLE001 - the one place where everything ends
        return _ended(error, context)


def _invoke(argv: list[str], context: CliContext) -> int:
    if "_CLUSTERCTL_COMPLETE" in os.environ:
        cli.main(
            args=argv, prog_name="clusterctl", complete_var="_CLUSTERCTL_COMPLETE", obj=context
        )
    # Not `main`, which would end a broken pipe with 1: for `diff` that means a difference.
    try:
        with cli.make_context("clusterctl", [*argv], obj=context) as ctx:  # it consumes the list
            result: Any = cli.invoke(ctx)
    except click.exceptions.Exit as done:
        result = done.exit_code
    except click.UsageError as error:
        from clusterctl.cli.corrections import corrected

        if meant := corrected(error, argv, context):
            raise Failure(error.format_message(), ExitCode.USAGE, meant) from error
        raise
    sys.stdout.flush()
    return int(result) if isinstance(result, int) else ExitCode.DONE


def _click_failure(error: BaseException) -> Failure | None:
    if isinstance(error, click.Abort):
        return Failure("interrupted", ExitCode.INTERRUPTED)
    if not isinstance(error, click.ClickException):
        return None
    is_help = isinstance(error, click.exceptions.NoArgsIsHelpError)
    if isinstance(error, click.UsageError) and not is_help:
        path = error.ctx.command_path if error.ctx else "clusterctl"
        return Failure(error.format_message(), ExitCode.USAGE, f"{path} --help")
    return Failure(error.format_message(), ExitCode.USAGE)


def _ended(error: BaseException, context: CliContext) -> int:
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    failure = _click_failure(error) or explained(error)
    if context.debug:
        traceback.print_exception(error)
    if failure is None:
        text = " ".join(str(error).split())[:300]
        failure = Failure(
            f"internal error: {type(error).__name__}: {text} (report with --debug)",
            ExitCode.INTERNAL,
        )
    style = context.style
    with contextlib.suppress(OSError, ValueError):
        if failure.message:
            click.echo(style.plain(failure.message), err=True)
        if failure.next_command:
            click.echo(style.plain(f"next: {failure.next_command}"), err=True)
    return failure.code


def main() -> None:
    """Run the `clusterctl` script."""
    gc.set_threshold(_OBJECTS_BETWEEN_COLLECTIONS)
    status = run(sys.argv[1:])
    try:
        sys.stdout.flush()
    except OSError:  # `run` has reported it; the interpreter would fail on it again at its exit
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    gc.freeze()  # spares the collections at the exit
    sys.exit(status)


if __name__ == "__main__":
    main()
