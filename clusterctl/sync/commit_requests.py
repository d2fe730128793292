"""Sends edits from the console to a syncer, which has the repository and the git credentials.

A request stays in the store while its sender waits. The response replaces it under the same key.
"""

import asyncio
import secrets
from collections.abc import Callable
from contextlib import suppress

from pydantic import Field, ValidationError

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.requests import posted
from clusterctl.client.watches import close
from clusterctl.planning.edits import Edit
from clusterctl.sync.committing import NotCommitted, Repository
from clusterctl.sync.git import GitError
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Record
from reconciler.ports.store import KeyValue, Put, StoreError, Transaction, Unchanged
from specs.errors import SpecError
from specs.loading.load import TypeCatalogue

REPLY_TIMEOUT_S = 45.0
_ASK_EVERY_S = 0.1
_LOOK = "clusterctl sync status"


class CommitRequest(Record):
    """A commit request (with `edits`), or its response (with `commit` or `refusal`)."""

    edits: dict[str, Edit] = Field(default_factory=dict)
    author: str = Field(default="", pattern=r"^[^\x00]*$")
    message: str = Field(default="", pattern=r"^[^\x00]*$")
    commit: str = ""
    refusal: str = ""


def _prefix(connection: Connection, syncer: str) -> str:
    # Agents may write neither specs nor below access/, so they cannot have specs committed.
    return connection.keys.access("commits", f"{syncer}/")


def committing_syncer(records: StoredRecords) -> str:
    """Return the id of the active sync process if it accepts commits, or ""."""
    elected = records.sync_status.syncer if records.sync_status else ""
    return elected if elected in records.syncers and records.syncers[elected].commits else ""


async def request_commit(connection: Connection, syncer: str, request: CommitRequest) -> str:
    """Ask the syncer to commit, and return the commit.

    Raises `Failure`. Repeating a request makes no second commit.
    """
    store, key = connection.store, _prefix(connection, syncer) + secrets.token_hex(8)
    try:
        async with (
            posted(connection, key, lambda _: request, REPLY_TIMEOUT_S + 5),
            asyncio.timeout(REPLY_TIMEOUT_S),
        ):
            while not (request.commit or request.refusal):
                await connection.clock.sleep(_ASK_EVERY_S)
                if found := await store.get(key):
                    request = CommitRequest.from_bytes(found.value)
    except TimeoutError:
        text = (
            f"the syncer has not answered within {REPLY_TIMEOUT_S:g} s; it may have made the commit"
        )
        raise Failure(text, ExitCode.TIMEOUT, _LOOK) from None
    if request.refusal:
        raise Failure(f"the commit has failed: {request.refusal}", ExitCode.CONFLICT, _LOOK)
    return request.commit


async def answer_requests(
    connection: Connection,
    syncer: str,
    repository: Repository,
    types: TypeCatalogue,
    committed: Callable[[], None],
) -> None:
    """Handle the commit requests for this sync process one at a time, until cancelled."""
    batches = connection.store.watch(_prefix(connection, syncer))
    try:
        async for batch in batches:
            for key, _ in batch.changes:
                with suppress(StoreError):  # the sender says that no answer came
                    # Read again: its sender may have given up while it waited for its turn.
                    item = await connection.store.get(key)
                    if item and (answer := await _answer(item, repository, types)):
                        committed()
                        write = Put(key, answer.to_bytes(), item.lease)
                        same = Unchanged(key, item.mod_revision)
                        await connection.store.commit(Transaction((same,), (write,)))
    finally:
        await close(batches)


async def _answer(
    item: KeyValue, repository: Repository, types: TypeCatalogue
) -> CommitRequest | None:
    try:
        request = CommitRequest.from_bytes(item.value)
        if not request.edits:
            return None
        made = await repository.commit(request.edits, request.author, request.message, types)
    except ValidationError:
        return CommitRequest(
            refusal="the syncer cannot read the request; it may be an older version"
        )
    except (NotCommitted, GitError, SpecError, OSError, ValueError) as error:
        return CommitRequest(refusal=str(error)[:1000].encode(errors="replace").decode())
    return CommitRequest(commit=made)
