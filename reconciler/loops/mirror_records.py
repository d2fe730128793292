"""Records which sides of a mirror have all acknowledged writes (`ports.mirrors.MirrorRecords`).

The record is `run/mirrors/<resource>`. Each commit verifies in the same transaction that this
server owns the group.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from reconciler.decide.mirrors.identity import described, is_undecided, why_undecided
from reconciler.decide.records import MirrorRecord, Ownership, Release
from reconciler.loops.owned_records import TIMEOUT_S, NotRead, owns, read_record
from reconciler.loops.state import AgentState
from reconciler.mirror.decide.promotion import Current
from reconciler.ports.mirrors import RecordLost, RecordUnavailable
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged

SOURCE_TIMEOUT_S = 15.0
SOURCE_POLL_S = 0.1


@dataclass(frozen=True, slots=True)
class _Seen:
    """The three records that a mirror commit depends on. `at` holds their store revisions."""

    at: tuple[int, ...]
    ownership: Ownership | None
    release: Release | None
    record: MirrorRecord | None


class StoreMirrorRecords:
    """Reads and commits mirror records.

    The agent's cache may be stale. So the store itself is read before a change is refused or
    considered already done.
    """

    def __init__(self, state: AgentState) -> None:
        self._state = state

    async def read(self, resource: str) -> Current | None:
        await self._until_decided(resource)
        try:
            found = await read_record(self._state, self._state.keys.mirror(resource), MirrorRecord)
        except NotRead as error:
            raise RecordUnavailable(str(error)) from error
        return _current(found[1])

    async def _until_decided(self, name: str) -> None:
        """Wait until the coordinator has chosen the side with the valid data for a new mirror.

        A renamed mirror counts as new.
        """
        clock = self._state.clock
        deadline = clock.now() + SOURCE_TIMEOUT_S
        while self._state.specs is not None and (snapshot := self._state.snapshot()) is not None:
            resource = snapshot.specs.resources.get(name)
            if resource is None or not is_undecided(snapshot, resource):
                return
            if clock.now() >= deadline:
                why = why_undecided(snapshot, resource)
                raise RecordLost(f"{why}; next: clusterctl mirror status {name}")
            await clock.sleep(SOURCE_POLL_S)

    def _described(self, name: str, record: MirrorRecord | None) -> dict[str, Any]:
        """Return the fields that identify a mirror's disks, for its record in the store.

        The mirror's spec may already be deleted while its engine still runs.
        """
        specs, side = self._state.specs, self._state.mirror_sides.get(name)
        if specs is not None and (resource := specs.resources.get(name)) is not None:
            fields = described(resource, specs.servers_of(resource.spec.group))
            served = side.disk if side is not None and side.serving else None
            if not served or served == fields.get("disks", {}).get(self._state.me):
                return fields
        kept = {"engine", "disks", "volumes", "async_group"}
        return record.model_dump(include=kept) if record else {}

    def note_handover(self, resource: str, epoch: int) -> None:
        self._state.handed_over[resource] = epoch

    async def commit(
        self,
        resource: str,
        group: str,
        epoch: int,
        change: Callable[[Current | None], Current | None],
    ) -> Current:
        self._state.handed_over.pop(resource, None)  # every new service begins with a commit
        # Try with the agent's cache first. Writes are waiting, and this saves reading from the
        # store. The transaction compares the copy; if it was late, read the records and try again.
        known = self._known(resource, group)
        with suppress(RecordLost):
            new = self._wanted(known, epoch, change)
            if _current(known.record) != new and await self._put(resource, group, known, new):
                return new
        found = await self._found(resource, group)
        new = self._wanted(found, epoch, change)
        if _current(found.record) != new and not await self._put(resource, group, found, new):
            raise RecordUnavailable("another writer changed the record at the same time")
        return new

    def _wanted(
        self, seen: "_Seen", epoch: int, change: Callable[[Current | None], Current | None]
    ) -> Current:
        """Return the mirror's record after `change`.

        Raises `RecordLost` if this server may not write the record.
        """
        state, ownership, release = self._state, seen.ownership, seen.release
        if not owns(state, ownership, release, epoch):
            owner = ownership.owner if ownership is not None else None
            raise RecordLost(f"epoch {epoch} has ended: {owner or 'nobody'} owns the group")
        new = change(_current(seen.record))
        if new is None:
            raise RecordLost("the mirror's record does not allow this change")
        return new

    async def _put(self, resource: str, group: str, seen: "_Seen", new: Current) -> bool:
        """Write the record. Return False if one of the compared records has changed meanwhile."""
        state, keys = self._state, self._state.keys
        fields, side = self._described(resource, seen.record), state.mirror_sides.get(resource)
        if side is not None and side.serving and side.asynchronous:
            fields["async_group"] = group  # the spec may say `sync` already
        value = MirrorRecord(
            nonce=state.nonce(),
            resource=resource,
            servers=new.servers,
            generation=new.generation,
            epoch=new.epoch,
            at_wall=state.clock.wall(),
            **_forced(seen.record, new),
            **fields,
        )
        names = (keys.group(group), keys.release(group), keys.mirror(resource))
        compares = tuple(Unchanged(key, at) for key, at in zip(names, seen.at, strict=True))
        put = Put(keys.mirror(resource), value.to_bytes())
        transaction = Transaction(compares, (put,), guard=put.key)
        try:
            result = await state.store.commit(transaction, timeout_s=TIMEOUT_S)
        except StoreError as error:
            raise RecordUnavailable(str(error)) from error
        if result.succeeded:
            state.events.emit(
                "mirror_record_changed",
                group=group,
                resource=resource,
                epoch=new.epoch,
                servers=list(new.servers),
                generation=new.generation,
            )
        return result.succeeded

    def _known(self, resource: str, group: str) -> "_Seen":
        """Return the records from the agent's cache."""
        maps = self._state.cache.maps
        owned, released = maps["groups"].get(group), maps["releases"].get(group)
        stored = maps["mirrors"].get(resource)
        at = tuple(one.mod_revision if one is not None else 0 for one in (owned, released, stored))
        return _Seen(
            at,
            owned.record if owned is not None else None,
            released.record if released is not None else None,
            stored.record if stored is not None else None,
        )

    async def _found(self, resource: str, group: str) -> "_Seen":
        """Return the records from the store."""
        state, keys = self._state, self._state.keys
        try:
            (owned_at, owned), (released_at, released), (stored_at, stored) = await asyncio.gather(
                read_record(state, keys.group(group), Ownership),
                read_record(state, keys.release(group), Release),
                read_record(state, keys.mirror(resource), MirrorRecord),
            )
        except NotRead as error:
            raise RecordUnavailable(str(error)) from error
        return _Seen((owned_at, released_at, stored_at), owned, released, stored)


def _current(record: MirrorRecord | None) -> Current | None:
    if record is None:
        return None
    return Current(record.servers, record.generation, record.epoch)


def _forced(record: MirrorRecord | None, new: Current) -> dict[str, Any]:
    """Return the record fields that note an operator's decision to discard data.

    The note is kept until both sides of the mirror are up to date again.
    """
    if record is None or len(new.servers) > 1:
        return {}
    names = ("forced_by", "forced_why", "forced_wall", "given_up")
    return {name: getattr(record, name) for name in names}
