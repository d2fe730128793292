"""Stores operations (one-time requests by operators), and waits for their results."""

import asyncio
import getpass
import os
import secrets
import socket
from collections.abc import AsyncIterator
from contextvars import ContextVar
from typing import Any

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.client.watches import close
from clusterctl.text.notes import note
from reconciler.decide.records import (
    Operation,
    OperationKind,
    OperationPhase,
    Ownership,
    Requester,
)
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.ports.store import Put, Transaction, Unavailable, Unchanged, WatchBatch
from specs.errors import nearest
from specs.instances import is_instance

DEFAULT_WAIT_S = 120.0
TELL_AFTER_S = 5.0
"""Delay before a command reports that it is waiting, so that it does not seem to hang."""

ACTING_FOR = ContextVar("ACTING_FOR", default="")
"""The caller of the API or the console whose request is being served."""


def who() -> str:
    """Return the user who runs this command, as `alice@host`.

    Under sudo, return the invoking user.
    """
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
        raise Failure(f"operation {operation.id} already exists", ExitCode.CONFLICT)
    return operation.id


async def finished(connection: Connection, operation_id: str, timeout_s: float) -> Operation:
    """Wait until the operation has finished, and return it.

    Raises `Failure` (7) on timeout and `Failure` (130) on an interrupt. In both cases the operation
    continues, and the message says so.
    """
    look = f"clusterctl get operation/{operation_id}"
    loop = asyncio.get_running_loop()
    text = f"operation {operation_id} is still running; waiting up to {timeout_s:g} s"
    notice = loop.call_later(TELL_AFTER_S, note, text)
    batches = connection.store.watch(connection.keys.operation(operation_id))
    try:
        async with asyncio.timeout(timeout_s):
            return await _ended(connection, batches, operation_id)
    except TimeoutError:
        raise Failure(
            f"operation {operation_id} has not ended within {timeout_s:g} s; it continues",
            ExitCode.TIMEOUT,
            look,
        ) from None
    except asyncio.CancelledError:
        raise Failure(
            f"interrupted; operation {operation_id} continues", ExitCode.INTERRUPTED, look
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
            note(f"waiting for the store: {batch.stale_reason}")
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
                note(f"{operation.result}; use --preempt to skip waiting")
    raise Unavailable("the store watch on the operation ended unexpectedly")


def reason_of(operation: Operation) -> tuple[str, str]:
    """Return why an operation failed, and the command to suggest to the user."""
    text, command = operation.result or "no reason given", operation.next_command
    if command is None:  # agents of the first release only wrote the command into the sentence
        before, found, rest = text.rpartition(": clusterctl ")
        text, command = (before, f"clusterctl {rest}") if found else (text, "")
    if command:
        return text.removesuffix(f": {command}"), command
    is_cluster = operation.target == "cluster"
    return text, "clusterctl status" if is_cluster else f"clusterctl describe {operation.target}"


async def require(connection: Connection, ref: Ref) -> None:
    """Raise `Failure` (2), suggesting a similar name, if the object is not in the specs."""
    known = list((await connection.repository.read()).objects)
    if str(ref) not in known and not await _is_derived(connection, ref):
        names = [name.split("/", 1)[1] for name in known if name.startswith(f"{ref.kind}/")]
        raise Failure(
            f"there is no {ref.short}{nearest(ref.name, names)}",
            ExitCode.USAGE,
            f"clusterctl get {ref.kind.lower()}s",
        )


async def _is_derived(connection: Connection, ref: Ref) -> bool:
    """Return whether the cluster generated this group for the secondary of a hybrid disk."""
    if ref.kind != "Group" or is_instance(ref.name):
        return False
    found = await connection.store.get(
        connection.keys.group(ref.name), timeout_s=connection.settings.timeout_s
    )
    return found is not None and bool(Ownership.from_bytes(found.value).follows)
