"""Records which format consents were used (`ports.disks.Consents`), in `run/consents/<resource>`.

Each consent allows one `mkfs`, once. Only the owner of the group writes the record: the transaction
compares the ownership.
"""

import asyncio
from dataclasses import dataclass

from reconciler.decide.records import Ownership, Release
from reconciler.decide.records.consents import FormatConsents
from reconciler.loops.owned_records import TIMEOUT_S, NotRead, owns, read_record
from reconciler.loops.state import AgentState
from reconciler.ports.disks import ConsentRefused
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged


class StoreConsents:
    """Keeps format consents in the store.

    It reads the store right before each commit, because the agent's cache may be stale.
    """

    def __init__(self, state: AgentState) -> None:
        self._state = state

    async def begin(self, resource: str, group: str, epoch: int) -> None:
        found = await self._read(resource, group, epoch)
        if found.record is None:
            await self._commit(found, ())

    async def check(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        await self._unused(resource, group, epoch, consent, disk)

    async def use(
        self,
        resource: str,
        group: str,
        epoch: int,
        consent: str,
        *,
        begun: bool = False,
        disk: str = "",
    ) -> None:
        found = await self._unused(resource, group, epoch, consent, disk)
        await self._commit(found, (*found.used, consent), disk)
        if begun and found.record is None:
            raise ConsentRefused(
                f"formatConsent {consent!r} may have been used by an older version; next: set "
                f"a new formatConsent in resource/{resource} and apply",
                retry=False,
            )

    async def spend(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        found = await self._read(resource, group, epoch)
        if consent not in found.used or (found.record is not None and found.record.disk != disk):
            await self._commit(found, tuple(dict.fromkeys((*found.used, consent))), disk)

    async def _unused(
        self, resource: str, group: str, epoch: int, consent: str, disk: str
    ) -> "_Found":
        """Return the disk's consent record. Raises `ConsentRefused` if `consent` was used."""
        found = await self._read(resource, group, epoch)
        if consent in found.used:
            server = found.record.server if found.record is not None else ""
            raise ConsentRefused(
                f"formatConsent {consent!r} was used before, by {server}; next: set a new "
                f"formatConsent in resource/{resource} and apply",
                retry=False,
            )
        if disk and (former := await self._former_user(disk, consent)):
            raise ConsentRefused(
                f"formatConsent {consent!r} was used for {disk} before, by resource/{former}; "
                f"next: set a new formatConsent in resource/{resource} and apply",
                retry=False,
            )
        return found

    async def _former_user(self, disk: str, consent: str) -> str:
        """Return the resource that already formatted this disk with this `formatConsent`, or ""."""
        try:
            listing = await self._state.store.list(self._state.keys.consent(""))
            records = [FormatConsents.from_bytes(item.value) for item in listing.items]
        except (StoreError, ValueError) as error:
            raise ConsentRefused(f"cannot read which format consents were used: {error}") from error
        return next((r.resource for r in records if r.disk == disk and consent in r.used), "")

    async def _read(self, resource: str, group: str, epoch: int) -> "_Found":
        """Read the record. Raises `ConsentRefused` unless this server owns the group at `epoch`."""
        state, keys = self._state, self._state.keys
        key = keys.consent(resource)
        try:
            owned, released, stored = await asyncio.gather(
                read_record(state, keys.group(group), Ownership),
                read_record(state, keys.release(group), Release),
                read_record(state, key, FormatConsents),
            )
        except NotRead as error:
            raise ConsentRefused(f"cannot read which format consents were used: {error}") from error
        (owned_at, ownership), (released_at, release), (stored_at, record) = owned, released, stored
        if not owns(state, ownership, release, epoch):
            raise ConsentRefused(f"this server no longer owns group {group} at epoch {epoch}")
        compares = (
            Unchanged(keys.group(group), owned_at),
            Unchanged(keys.release(group), released_at),
            Unchanged(key, stored_at),
        )
        return _Found(resource, epoch, record, compares)

    async def _commit(self, found: "_Found", used: tuple[str, ...], disk: str = "") -> None:
        state, key = self._state, self._state.keys.consent(found.resource)
        value = FormatConsents(
            nonce=state.nonce(),
            resource=found.resource,
            used=used,
            disk=disk,
            server=state.me,
            epoch=found.epoch,
            at_wall=state.clock.wall(),
        )
        transaction = Transaction(found.compares, (Put(key, value.to_bytes()),), guard=key)
        try:
            result = await state.store.commit(transaction, timeout_s=TIMEOUT_S)
        except StoreError as error:
            # The consent may still have been stored as used. The next attempt then asks for a new
            # one.
            raise ConsentRefused(
                f"cannot record the format consent in the store: {error}"
            ) from error
        if not result.succeeded:
            raise ConsentRefused("another writer changed the record at the same time")


@dataclass(frozen=True, slots=True)
class _Found:
    """A disk's record of used format consents, and the comparisons needed to update it safely."""

    resource: str
    epoch: int
    record: FormatConsents | None
    compares: tuple[Unchanged, ...]

    @property
    def used(self) -> tuple[str, ...]:
        return self.record.used if self.record is not None else ()
