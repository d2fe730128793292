"""Reads the sync records, and stores operators' requests to the syncer."""

import asyncio
import secrets
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from clusterctl.actions.operations import require, who
from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.planning.changes import on_newest
from clusterctl.views.cluster_state import read_stored_specs
from clusterctl.views.stored import StoredRecords, read_records
from clusterctl.views.sync import START
from reconciler.decide.records import Record
from reconciler.decide.records.sync import Exemption, SyncControl, SyncStatus
from reconciler.ports.store import Delete, Put, Transaction, Unchanged
from reconciler.spec_revisions import Conflict, HeadInfo, StoredSet, UnknownRevision

BY_HAND = "cli"
"""The source of a plain `clusterctl apply`."""

_ASK_EVERY_S = 0.1


@dataclass(frozen=True)
class SyncRecords:
    """The store records of `clusterctl sync`, all read at the same revision."""

    records: StoredRecords
    revisions: Mapping[str, int]

    @property
    def control(self) -> SyncControl:
        return self.records.sync_control or SyncControl()

    @property
    def status(self) -> SyncStatus:
        """Return the sync status. Raises `Failure` (5) if the cluster has no sync source."""
        if self.records.sync_status is None:
            text = "this cluster has no sync source"
            raise Failure(text, ExitCode.REFUSED, "clusterctl sync DIR")
        return self.records.sync_status

    def unchanged(self, *keys: str) -> tuple[Unchanged, ...]:
        return tuple(Unchanged(key, self.revisions.get(key, 0)) for key in keys)


async def read_sync(connection: Connection) -> SyncRecords:
    """Read the sync records.

    Raises `Failure` if one is unreadable, because it may be a suspension.
    """
    keys = connection.keys
    listing = await connection.store.list(keys.sync, timeout_s=connection.settings.timeout_s)
    records = read_records(keys, ((item.key, item.value) for item in listing.items))
    if records.unreadable:
        text = f"cannot read {records.unreadable[0]}: was it written by a newer version?"
        raise Failure(text, ExitCode.FAILED, "clusterctl version")
    return SyncRecords(records, {item.key: item.mod_revision for item in listing.items})


async def synced_specs(connection: Connection, status: SyncStatus, stored: StoredSet) -> StoredSet:
    """Return the specs from the last time that the cluster matched the files."""
    if status.baseline is None or status.baseline.revision == stored.revision:
        return stored
    try:
        return await connection.repository.read(status.baseline.revision)
    except UnknownRevision:
        return StoredSet(0)  # so every difference counts as made by hand


def put(key: str, record: Record, **changes: Any) -> Put:
    """Return the store operation that writes the changed record.

    The record gets a new nonce, so that it can serve as the guard of a transaction.
    """
    return Put(key, record.model_copy(update={**changes, "nonce": secrets.token_hex(8)}).to_bytes())


async def commit(connection: Connection, transaction: Transaction) -> None:
    """Commit the transaction. Raises `Conflict` if a compared key has changed."""
    result = await connection.store.commit(transaction, timeout_s=connection.settings.timeout_s)
    if not result.succeeded:
        raise Conflict("somebody else changed the sync settings at the same time")


def _control_write(connection: Connection, seen: SyncRecords, **changes: Any) -> Transaction:
    key = connection.keys.sync_control
    return Transaction(seen.unchanged(key), (put(key, seen.control, **changes),), key)


async def change_control(
    connection: Connection, changes: Callable[[SyncControl], dict[str, Any]]
) -> SyncControl:
    """Change fields of the sync control record, and return the previous record.

    Every apply by a syncer checks this record, so an apply that was planned before the change
    fails.
    """

    async def attempt() -> SyncControl:
        seen = await read_sync(connection)
        await commit(connection, _control_write(connection, seen, **changes(seen.control)))
        return seen.control

    return await on_newest(attempt)


async def sync_now(connection: Connection, timeout_s: float, *, yes: bool = False) -> SyncRecords:
    """Trigger a sync, and return the result.

    `yes` confirms the currently pending change, and no later one.
    """
    seen = await read_sync(connection)
    question = seen.status.question
    if not seen.records.syncers:
        raise Failure(f"no syncer runs for {seen.status.origin}", ExitCode.FAILED, START)
    answer = {"confirmed": question, "confirmed_by": who()} if yes and question else {}
    before = await change_control(connection, lambda old: {"request": old.request + 1, **answer})
    try:
        async with asyncio.timeout(timeout_s):
            while (seen := await read_sync(connection)).status.answered <= before.request:
                await connection.clock.sleep(_ASK_EVERY_S)
    except TimeoutError:
        text = f"the syncer has not answered within {timeout_s:g} s; the request is still pending"
        raise Failure(text, ExitCode.TIMEOUT, "clusterctl sync status") from None
    except asyncio.CancelledError:
        text = "interrupted; the syncer continues"
        raise Failure(text, ExitCode.INTERRUPTED, "clusterctl sync status") from None
    return seen


async def begin_override(connection: Connection, ref: Ref, for_s: float, why: str) -> Exemption:
    """Exempt the object from sync, so that a plain `apply` can change it."""
    name = str(ref)

    async def attempt() -> Exemption:
        seen = await read_sync(connection)
        head, stored = await read_stored_specs(connection)
        synced, source = await synced_specs(connection, seen.status, stored), seen.status.source
        earlier = seen.control.overrides.get(name)
        if name not in synced.objects and earlier is None:
            await require(connection, ref)
        owners = {one.objects[name].source for one in (stored, synced) if name in one.objects}
        override = Exemption(
            who=who(),
            why=why,
            until_wall=connection.clock.wall() + for_s,
            inventoried=source in owners or bool(earlier and earlier.inventoried),
        )
        overrides = {**seen.control.overrides, name: override}
        write = _control_write(connection, seen, overrides=overrides)
        ours = [name] if name in stored.objects and stored.objects[name].source == source else []
        await _hand_over(connection, head, stored, ours, f"override {ref.short}: {why}", write)
        return override

    return await on_newest(attempt)


async def end_override(connection: Connection, ref: Ref) -> None:
    def ended(control: SyncControl) -> dict[str, Any]:
        override = control.overridden(connection.clock.wall()).get(str(ref))
        if override is None:
            raise Failure(f"{ref.short} has no override", ExitCode.USAGE, "clusterctl override")
        over = override.model_copy(update={"until_wall": 0.0})
        return {"overrides": {**control.overrides, str(ref): over}}

    await change_control(connection, ended)


async def forget(connection: Connection) -> SyncStatus:
    """Delete the sync records, so that a plain `apply` may change the synced objects again."""

    async def attempt() -> SyncStatus:
        seen, keys = await read_sync(connection), connection.keys
        status = seen.status
        if hosts := sorted({one.host for one in seen.records.syncers.values()}):
            stop = f"on {hosts[0]}: systemctl disable --now clusterctl-sync"
            raise Failure(f"refused: a syncer runs on {', '.join(hosts)}", ExitCode.REFUSED, stop)
        head, stored = await read_stored_specs(connection)
        ours = [ref for ref, item in stored.objects.items() if item.source == status.source]
        both = (keys.sync_status, keys.sync_control)
        write = Transaction(seen.unchanged(*both), tuple(map(Delete, both)))
        await _hand_over(connection, head, stored, ours, f"stop following {status.origin}", write)
        return status

    return await on_newest(attempt)


async def _hand_over(
    connection: Connection,
    head: HeadInfo | None,
    stored: StoredSet,
    refs: Iterable[str],
    message: str,
    write: Transaction,
) -> None:
    """Transfer the objects from sync to the source of a plain `apply`, without changing them.

    `write` is committed in the same transaction.
    """
    items = {ref: stored.objects[ref] for ref in refs if stored.objects[ref].source != BY_HAND}
    if not items:
        await commit(connection, write)
        return
    await connection.repository.apply(
        {ref: item.text for ref, item in items.items()},
        files={ref: item.files for ref, item in items.items()},
        source=BY_HAND,
        author=who(),
        message=message,
        expected_head=head,
        force=True,
        along=write,
    )
