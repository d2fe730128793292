"""Writes operations, which people request once, and waits for their results."""

import asyncio
import functools
import getpass
import os
import secrets
import socket
from collections.abc import AsyncIterator
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

import click

from clusterctl.cli.global_options import SECONDS, output_option
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.views.cluster_state import close, read_run
from clusterctl.views.group import group_view, operation_json
from reconciler.decide.records import (
    Operation,
    OperationKind,
    OperationPhase,
    Ownership,
    Phase,
    Requester,
)
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.ports.store import Put, Transaction, Unavailable, Unchanged, WatchBatch
from specs.errors import nearest

DEFAULT_WAIT_S = 120.0
TELL_AFTER_S = 5.0
"""After this time a command says that it is waiting. A silent one looks as if it hangs."""

ACTING_FOR = ContextVar("ACTING_FOR", default="")
"""The caller of the API or the console whose request is being served."""


@dataclass(frozen=True)
class OperationOptions:
    """The options that all commands with an operation share; see `operation_options`."""

    wait: bool
    """Wait for the result, `timeout_s` at most; otherwise print the operation's id only."""
    timeout_s: float
    why: str
    output: str


def who() -> str:
    """Return who runs this command, as `alice@host`. This is the person, even behind sudo."""
    if caller := ACTING_FOR.get():
        return caller
    try:
        user = os.environ.get("SUDO_USER") or getpass.getuser()
    except (KeyError, OSError):
        user = f"uid{os.getuid()}"
    return f"{user}@{socket.gethostname()}"


async def request(connection: Connection, kind: OperationKind, target: str, **more: Any) -> str:
    """Store an operation and return its id. `more` are fields of `Operation`, such as `to`."""
    wall = connection.clock.wall()
    operation = Operation(
        id=ulid(wall, secrets.token_bytes(RANDOM_BYTES)),
        kind=kind,
        target=target,
        who=who(),
        requester=Requester.PERSON,
        created_wall=wall,
        nonce=secrets.token_hex(8),
        **more,
    )
    key = connection.keys.operation(operation.id)
    put = Transaction((Unchanged(key, 0),), (Put(key, operation.to_bytes()),), guard=key)
    result = await connection.store.commit(put, timeout_s=connection.settings.timeout_s)
    if not result.succeeded:
        raise Failure(f"operation {operation.id} exists already", ExitCode.CONFLICT)
    return operation.id


async def finished(connection: Connection, operation_id: str, timeout_s: float) -> Operation:
    """Wait until the operation has ended, and return it.

    Raises `Failure` at the time-out (7) and when interrupted (130). Both say that the operation
    goes on.
    """
    look = f"clusterctl get operation/{operation_id}"
    loop = asyncio.get_running_loop()
    text = f"operation {operation_id} goes on; this waits for its end, {timeout_s:g} s at most"
    notice = loop.call_later(TELL_AFTER_S, functools.partial(click.echo, text, err=True))
    batches = connection.store.watch(connection.keys.operation(operation_id))
    try:
        async with asyncio.timeout(timeout_s):
            return await _ended(connection, batches, operation_id)
    except TimeoutError:
        raise Failure(
            f"operation {operation_id} has not ended within {timeout_s:g} s; it goes on",
            ExitCode.TIMEOUT,
            look,
        ) from None
    except asyncio.CancelledError:
        raise Failure(
            f"interrupted; operation {operation_id} goes on", ExitCode.INTERRUPTED, look
        ) from None
    finally:
        notice.cancel()
        await close(batches)


async def _ended(
    connection: Connection, batches: AsyncIterator[WatchBatch], operation_id: str
) -> Operation:
    key = connection.keys.operation(operation_id)
    was_stale = False
    async for batch in batches:
        if batch.stale_reason and not was_stale:
            click.echo(f"waiting for the store: {batch.stale_reason}", err=True)
        was_stale = bool(batch.stale_reason)
        for changed, value in batch.changes:
            if changed != key:
                continue
            if value is None:
                raise Failure(f"operation {operation_id} was removed", ExitCode.FAILED)
            operation = Operation.from_bytes(value.value)
            if operation.phase in (OperationPhase.DONE, OperationPhase.FAILED):
                return operation
            if operation.phase is OperationPhase.PENDING and operation.result:
                click.echo(f"{operation.result}; --preempt would not", err=True)
    raise Unavailable("the watch of the operation ended")


async def carry_out(
    connection: Connection, cli: CliContext, operation_id: str, options: OperationOptions
) -> ExitCode:
    """Wait for the result if `options` say so, print it, and return the exit code."""
    output = options.output
    if not options.wait:
        _print(Operation(id=operation_id, kind=OperationKind.CLEAR, target=""), output, cli, True)
        return ExitCode.DONE
    operation = await finished(connection, operation_id, options.timeout_s)
    if output == "json":
        _print(operation, output, cli, False)
    if operation.phase is OperationPhase.DONE:
        if output != "json":
            _print(operation, output, cli, False)
        return ExitCode.DONE
    text, following = reason_of(operation)
    if not operation.begun:  # ended before it began: a guard of the coordinator said no
        raise Failure(f"refused: {text}", ExitCode.REFUSED, following)
    # Why a group left a server often begins with that word, too.
    raise Failure(f"failed: {text.removeprefix('failed: ')}", ExitCode.FAILED, following)


def reason_of(operation: Operation) -> tuple[str, str]:
    """Return why an operation failed, and the next command."""
    text, command = operation.result or "no reason given", operation.next_command
    if command is None:  # agents of the first release only wrote the command into the sentence
        before, found, rest = text.rpartition(": clusterctl ")
        text, command = (before, f"clusterctl {rest}") if found else (text, "")
    if command:
        return text.removesuffix(f": {command}"), command
    is_cluster = operation.target == "cluster"
    return text, "clusterctl status" if is_cluster else f"clusterctl describe {operation.target}"


def _print(operation: Operation, output: str, cli: CliContext, only_id: bool) -> None:
    if output == "json":
        import json

        shown = {"id": operation.id}
        if not only_id:
            shown |= {"kind": str(operation.kind), "target": operation.target}
            shown |= operation_json(operation)
        click.echo(json.dumps(shown))
    elif only_id:
        click.echo(operation.id)
    else:
        text = operation.result or f"{operation.kind} {operation.target}"
        click.echo(cli.style.plain(cli.style.mark("done", text)))


def operate(
    cli: CliContext, kind: OperationKind, ref: Ref | None, options: OperationOptions, **more: Any
) -> ExitCode:
    """Request an operation for one object (None: the cluster), and carry it through."""

    async def work() -> ExitCode:
        async with connected(cli) as connection:
            if ref is not None:
                await require(connection, ref)
            if more.get("to"):
                await require(connection, Ref("Server", str(more["to"])))
            target = ref.short if ref else "cluster"
            if options.wait and ref is not None and ref.kind == "Group":
                await _say_if_blocked(connection, ref.name)
            operation_id = await request(connection, kind, target, why=options.why, **more)
            return await carry_out(connection, cli, operation_id, options)

    return asyncio.run(work())


async def _say_if_blocked(connection: Connection, group: str) -> None:
    """Warn that an operation for a blocked group waits, since it may wait for a person."""
    view = group_view(group, await read_run(connection))
    if view.phase is Phase.BLOCKED:
        why = view.reasons[0] if view.reasons else "no reason is known yet"
        text = f"group/{group} is blocked ({why}); the operation waits until it is not"
        click.echo(text + (f"; next: {view.next_command}" if view.next_command else ""), err=True)


async def require(connection: Connection, ref: Ref) -> None:
    """Raise `Failure` (2) with the nearest name if the specs have no such object."""
    known = list((await connection.repository.read()).objects)
    if str(ref) not in known and not await _is_derived(connection, ref):
        names = [name.split("/", 1)[1] for name in known if name.startswith(f"{ref.kind}/")]
        raise Failure(
            f"there is no {ref.short}{nearest(ref.name, names)}",
            ExitCode.USAGE,
            f"clusterctl get {ref.kind.lower()}s",
        )


async def _is_derived(connection: Connection, ref: Ref) -> bool:
    """Return whether the cluster made this group, for the following side of a hybrid disk."""
    if ref.kind != "Group":
        return False
    found = await connection.store.get(
        connection.keys.group(ref.name), timeout_s=connection.settings.timeout_s
    )
    return found is not None and bool(Ownership.from_bytes(found.value).follows)


def preempt_option(command: Any) -> Any:
    """Add --preempt to a command whose operation waits for other groups, or for a recovery."""
    text = (
        "Wait neither for other groups (`after`, `stopAfter`) nor for a monitor's recovery of the "
        "group, which ends."
    )
    return click.option("--preempt", is_flag=True, help=text)(command)


def operation_options(command: Any, wait_s: float = DEFAULT_WAIT_S) -> Any:
    """Add --wait, --timeout, --why and -o to a command that writes an operation.

    The command receives them as one value, `options`.
    """

    @functools.wraps(command)
    def with_options(
        *args: Any, wait: bool, timeout_s: float, why: str, output: str, **others: Any
    ) -> Any:
        options = OperationOptions(wait, timeout_s, why, output)
        return command(*args, options=options, **others)

    wrapped: Any = with_options
    for option in (
        output_option("text", "json"),
        click.option("--why", default="", metavar="TEXT", help="Reason, kept with the operation."),
        click.option(
            "--timeout",
            "timeout_s",
            type=SECONDS,
            default=wait_s,
            metavar="DURATION",
            help=f"How long to wait for the result (default {wait_s:.0f}s).",
        ),
        click.option(
            "--wait/--no-wait", default=True, help="Wait for the result, or print the id only."
        ),
    ):
        wrapped = option(wrapped)
    return wrapped
