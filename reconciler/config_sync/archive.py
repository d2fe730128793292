"""Keeps the file versions of one `config-sync` resource in the store.

File contents and manifests are stored as blobs, named by their digests. One record, the head, lists
the versions, so a version of any size becomes visible in one step. Every transaction checks that
the head is unchanged. A publisher's transaction also checks that the publisher still owns the
group. A blob that no version needs is listed as `loose` until it is deleted, so an interrupted
publication leaves no forgotten blobs.

An archive is either unencrypted, as older agents require, or encrypted as a whole. The head records
which of the two applies.
"""

import asyncio
import json
import secrets
import zlib
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TypeVar

from pydantic import BaseModel, ConfigDict, ValidationError

from reconciler.config_sync.encryption import Cipher, Protection, key_id_in
from reconciler.config_sync.manifest import FILE_BYTES, Manifest, differences, digest_of
from reconciler.decide.keys import Keys
from reconciler.decide.records import Ownership, Record, Release
from reconciler.ports.store import Delete, KeyValue, Put, Store, Transaction, Unchanged, WatchBatch

HISTORY_BYTES = 8 << 20
"""Old versions are dropped early once later ones have added this much."""
BATCH_BYTES, BATCH_KEYS = 256 << 10, 100
NAMED_CHANGES = 3
CALL_S = 5.0
LISTED_BLOBS = 32
RACES = 1000
"""How often a step of `encrypt` is retried after a conflict with a publisher."""
TICK_S = 0.001
"""The minimum gap between the timestamps of consecutive versions, whatever the clocks say."""

_R = TypeVar("_R", bound=Record)


class ArchiveError(Exception):
    """A version cannot be read or published. The message is one sentence."""


class Overtaken(ArchiveError):
    """Raised when a concurrent change of the version list or the group's owner prevents a write."""


class DamagedHead(ArchiveError):
    """The record that lists the versions (the head) is damaged, so no version can be found.

    `unchanged` is a transaction condition that is true until the damaged record is replaced.
    """

    def __init__(self, resource: str, unchanged: Unchanged) -> None:
        super().__init__(
            f"the list of versions of {resource} is damaged in the store; to begin again with the "
            f"files on its server: clusterctl config forget {resource}"
        )
        self.unchanged = unchanged


class Version(BaseModel):
    """One entry of the version history.

    `author` is the server that published the version, or the person who restored an older version.
    `restored` is the number of that older version. `changes` counts the changes, and `changed`
    names the first few of them.
    """

    model_config = ConfigDict(frozen=True, defer_build=True)

    number: int
    manifest: str
    wall: float
    author: str
    epoch: int = 0
    restored: int = 0
    added_bytes: int = 0
    changes: int = 0
    changed: tuple[str, ...] = ()


class Head(Record):
    """The record config/<resource>/head, which lists the stored versions, oldest first.

    `pending` means that an operator has chosen the newest version, and that the group's owner has
    not yet written that version to its files. `converter` identifies the last run of `encrypt`.
    Only that run may add or delete blobs that use a different encryption key.
    """

    model_config = ConfigDict(defer_build=True)

    versions: tuple[Version, ...] = ()
    pending: bool = False
    loose: tuple[str, ...] = ()
    converter: str = ""


@dataclass(frozen=True, slots=True)
class Publisher:
    """A server that publishes files because it believes that it owns the group at `epoch`."""

    server: str
    group: str
    epoch: int


class ConfigArchive:
    """Reads and writes the stored versions of one resource.

    Only one task may use an instance at a time. Call `refresh` first to load the list of versions
    (`head`), which all other methods use. Methods raise `StoreError` or `ArchiveError`.
    """

    def __init__(
        self,
        store: Store,
        keys: Keys,
        resource: str,
        files_keys: Callable[[], Iterable[str]] = tuple,
    ) -> None:
        self._store, self._keys, self._resource = store, keys, resource
        self._files_keys = files_keys
        self._cipher: Cipher | None = None
        self._key = keys.config_head(resource)
        self._revision = self._protected_at = 0
        self._digests: dict[str, frozenset[str]] = {}
        self._last = ("", Manifest())
        self.head = Head()

    async def refresh(self) -> None:
        found = await self._store.get(self._key, timeout_s=CALL_S)
        if found is None:
            self._protected_at, protection = await self._record(self._keys.protection, Protection)
            self._cipher = self._cipher_of(protection.files_key if protection else "")
            self._revision, self.head = 0, Head()
            return
        self._cipher = self._cipher_of(key_id_in(found.value))
        value = self._cipher.decrypt(found.value, self._key) if self._cipher else found.value
        try:
            json.loads(value)  # a newer version writes JSON too
        except ValueError:
            raise DamagedHead(self._resource, Unchanged(self._key, found.mod_revision)) from None
        self._revision, self.head = found.mod_revision, _parsed(value, Head, self._key)

    @property
    def resource(self) -> str:
        return self._resource

    @property
    def published_at(self) -> float:
        return self.head.versions[-1].wall if self.head.versions else float("-inf")

    async def others(self, names: Iterable[str] | None) -> list["ConfigArchive"]:
        """Return the archives of the resources in `names`, or of all other resources.

        The archives of deleted resources are included.
        """
        if names is None:
            prefix = self._keys.config
            listing = await self._store.list(prefix, timeout_s=CALL_S, page_keys=LISTED_BLOBS)
            names = (item.key.removeprefix(prefix).partition("/")[0] for item in listing.items)
        others = sorted(set(names) - {self._resource})
        return [ConfigArchive(self._store, self._keys, name, self._files_keys) for name in others]

    def changes(self) -> AsyncIterator[WatchBatch]:
        return self._store.watch(self._key)

    async def check_access(self) -> None:
        """Raise `Denied` if the store does not let this server publish. Nothing is written."""
        impossible = (Unchanged(self._key, 0), Unchanged(self._key, 1))
        await self._store.commit(Transaction(impossible, (Delete(self._blob("none", None)),)))

    async def manifest(self, version: Version) -> Manifest:
        name, found = self._last
        if name != version.manifest:
            found = _parsed(await self._content(version.manifest), Manifest, f"v{version.number}")
            self._last = (version.manifest, found)
        self._digests[version.manifest] = found.digests | {version.manifest}
        return found

    async def newest(self) -> Manifest:
        """Return the manifest of the newest version, or an empty manifest if there is none."""
        return await self.manifest(self.head.versions[-1]) if self.head.versions else Manifest()

    async def contents(self, digests: Iterable[str]) -> dict[str, bytes]:
        wanted, found = sorted(set(digests) - {""}), []
        for start in range(0, len(wanted), 32):
            found += await asyncio.gather(*map(self._content, wanted[start : start + 32]))
        return dict(zip(wanted, found, strict=True))

    async def stored(self) -> frozenset[str]:
        """Return the digests of all blobs that the stored versions refer to."""
        self._digests = {
            version.manifest: await self._needed_by(version) for version in self.head.versions
        }
        return frozenset().union(*self._digests.values())

    async def publish(
        self, who: Publisher, new: Manifest, contents: Mapping[str, bytes], wall: float, keep: int
    ) -> Version:
        """Publish the manifest `new` as the newest version, and return that version.

        At most `keep` versions are kept. `contents` must include every file content that the store
        does not have yet.
        """
        text = new.model_dump_json(exclude_defaults=True).encode()
        if len(text) > FILE_BYTES:
            raise ArchiveError("the file names and extended attributes exceed 1MiB")
        guards, stored, name = await self._ownership(who), await self.stored(), digest_of(text)
        needed, contents = new.digests | {name}, {**contents, name: text}
        puts = await asyncio.to_thread(
            lambda: [
                self._put(d, zlib.compress(contents[d]), self._cipher)
                for d in sorted(needed - stored)
            ]
        )
        version = (await self._next(new, name, who.server, wall)).model_copy(
            update={"epoch": who.epoch, "added_bytes": sum(len(put.value) for put in puts)}
        )
        *early, last = _batches(puts)
        for batch in early:
            await self._commit(guards, batch, loose=_sorted({*self.head.loose, *needed} - stored))
        versions = _retained((*self.head.versions, version), keep)
        needed = needed.union(*(self._digests[old.manifest] for old in versions[:-1]))
        loose = _sorted({*self.head.loose, *stored} - needed)
        await self._commit(guards, last, versions=versions, loose=loose)
        self._last = (name, new)
        return version

    async def sweep(self) -> None:
        """Delete the blobs that no version needs."""
        while loose := self.head.loose:
            batch = [Delete(self._blob(digest, self._cipher)) for digest in loose[:BATCH_KEYS]]
            await self._commit((), batch, loose=loose[BATCH_KEYS:])

    async def choose(self, old: Version, person: str, wall: float) -> Version:
        """Make the version `old` the newest again, and return the new history entry.

        The server that owns the group then writes this version to its files.
        """
        version = await self._next(await self.manifest(old), old.manifest, person, wall)
        version = version.model_copy(update={"restored": old.number})
        await self._commit((), (), versions=(*self.head.versions, version), pending=True)
        return version

    async def confirm(self, who: Publisher) -> None:
        """Record that the group's owner has restored the version that an operator chose."""
        await self._commit(await self._ownership(who), (), pending=False)

    async def forget(self, *only_if: Unchanged) -> None:
        """Delete all stored versions of the resource's files."""
        everything = (Delete(self._key), self._no_plain_blobs, self._no_encrypted_blobs)
        await self._store.commit(Transaction(only_if, everything), timeout_s=CALL_S)

    async def encrypt(self, key_id: str) -> None:
        """Encrypt all stored versions with the key `key_id`.

        The old blobs stay valid until the head (the list of versions) switches to the new key.
        Every step rewrites the head, so a concurrent publication makes one of the two writers fail
        with `Overtaken`. Only the failed step is then repeated. Otherwise, files that keep changing
        would never be encrypted.
        """
        if not self._revision:
            return
        new, run = self._cipher_of(key_id), secrets.token_hex(8)
        await self._insist(self.head.converter, (), converter=run)
        old = self._cipher
        await self._delete_other_blobs(run)  # of an interrupted attempt
        if old is not None and old.key_id == key_id:
            return
        blobs = await self._listed(self._no_encrypted_blobs if old else self._no_plain_blobs)
        packed = (old.decrypt(one.value, one.key) if old else one.value for one in blobs)
        await self._convert(run, new, {digest_of(_unpacked(one)): one for one in packed if one})
        await self._delete_other_blobs(run)

    async def _convert(self, run: str, new: Cipher | None, packed: Mapping[str, bytes]) -> None:
        """Re-encrypt the blobs in `packed`, then switch the archive to the new key.

        Blobs that are published in the meantime are re-encrypted too.
        """
        copied: set[str] = set()
        for _ in range(RACES):
            if packed:
                for batch in _batches(self._put(*pair, new) for pair in packed.items()):
                    await self._insist(run, batch)
                copied.update(packed)
            # A manifest that could not be read may have been published again.
            self._digests = {name: found for name, found in self._digests.items() if found}
            needed = await self.stored()
            if packed := await self._undamaged(needed - copied):
                continue
            unused = copied - needed if all(self._digests.values()) else ()
            self._cipher, loose = new, _sorted({*self.head.loose, *unused})
            try:
                return await self._commit((), (self._no_plain_blobs,), loose=loose)
            except Overtaken:
                await self._resume(run)
        raise self._overtaken()

    async def _undamaged(self, digests: Iterable[str]) -> dict[str, bytes]:
        """Return the compressed content of each readable blob, by digest.

        Unreadable blobs are left out. If a blob was deleted as unused, the head has changed too.
        """
        found = {}
        for digest in sorted(digests):
            with suppress(ArchiveError):
                found[digest] = zlib.compress(await self._content(digest))
        return found

    async def _insist(self, run: str, blobs: Sequence[Put | Delete], **changes: object) -> None:
        for _ in range(RACES):
            try:
                return await self._commit((), blobs, **changes)
            except Overtaken:
                await self._resume(run)
        raise self._overtaken()

    async def _resume(self, run: str) -> None:
        """Reload the archive's index. Raises `Overtaken` if more than the version list changed."""
        await self.refresh()
        if not self._revision or self.head.converter != run:
            raise self._overtaken()

    def _overtaken(self) -> Overtaken:
        return Overtaken(f"the stored files of {self._resource} were changed concurrently")

    async def _delete_other_blobs(self, run: str) -> None:
        """Delete the encrypted blobs that do not use the archive's current key."""
        own = self._cipher.key_id if self._cipher else ""
        blobs = await self._listed(self._no_encrypted_blobs)
        others = [Delete(one.key) for one in blobs if key_id_in(one.value) != own]
        for start in range(0, len(others), BATCH_KEYS):
            await self._insist(run, others[start : start + BATCH_KEYS])

    async def _listed(self, blobs: Delete) -> Sequence[KeyValue]:
        listing = await self._store.list(blobs.key, timeout_s=4 * CALL_S, page_keys=LISTED_BLOBS)
        return listing.items

    @property
    def _no_plain_blobs(self) -> Delete:
        return Delete(self._keys.config_blob(self._resource, ""), prefix=True)

    @property
    def _no_encrypted_blobs(self) -> Delete:
        return Delete(self._keys.config_encrypted(self._resource, ""), prefix=True)

    def _cipher_of(self, key_id: str) -> Cipher | None:
        try:
            return Cipher(key_id, self._files_keys()) if key_id else None
        except KeyError:
            text = (
                f"the files of {self._resource} are encrypted, and their key is not here: "
                "copy /etc/clusterctl/cluster.key from a server of the cluster; if none has it: "
                "clusterctl config reset-key"
            )
            raise ArchiveError(text) from None

    async def _needed_by(self, version: Version) -> frozenset[str]:
        if version.manifest not in self._digests:
            try:
                await self.manifest(version)
            except ArchiveError:
                return frozenset()  # a damaged old version must not stop the new ones
        return self._digests[version.manifest]

    async def _next(self, new: Manifest, name: str, author: str, wall: float) -> Version:
        try:
            pairs = differences((await self.newest()).entries, new.entries)
        except ArchiveError:
            pairs = []  # restoring an older version is how a damaged one is repaired
        return Version(
            number=self.head.versions[-1].number + 1 if self.head.versions else 1,
            manifest=name,
            wall=max(wall, self.published_at + TICK_S),
            author=author,
            changes=len(pairs),
            changed=tuple(str(old or now)[-200:] for old, now in pairs[:NAMED_CHANGES]),
        )

    async def _ownership(self, who: Publisher) -> tuple[Unchanged, ...]:
        """Return transaction conditions that hold only while `who` still owns the group."""
        group, release = self._keys.group(who.group), self._keys.release(who.group)
        (owned_at, owned), (released_at, released) = await asyncio.gather(
            self._record(group, Ownership), self._record(release, Release)
        )
        is_owner = owned is not None and (owned.owner, owned.epoch) == (who.server, who.epoch)
        if not is_owner or (released is not None and released.epoch >= who.epoch):
            raise ArchiveError(f"this server no longer owns group {who.group} at epoch {who.epoch}")
        return (Unchanged(group, owned_at), Unchanged(release, released_at))

    async def _commit(
        self, guards: Sequence[Unchanged], blobs: Sequence[Put | Delete], **changes: object
    ) -> None:
        head = self.head.model_copy(update={**changes, "nonce": secrets.token_hex(8)})
        compares = (*guards, Unchanged(self._key, self._revision))
        if not self._revision:  # a change of the key would miss a new archive
            compares += (Unchanged(self._keys.protection, self._protected_at),)
        value = (
            self._cipher.encrypt(head.to_bytes(), self._key) if self._cipher else head.to_bytes()
        )
        # Not hedged: several copies of large values would delay the writes of a failover.
        transaction = Transaction(compares, (*blobs, Put(self._key, value)))
        result = await self._store.commit(transaction, timeout_s=CALL_S)
        if not result.succeeded:
            raise self._overtaken()
        self.head, self._revision = head, result.revision

    async def _record(self, key: str, model: type[_R]) -> tuple[int, _R | None]:
        found = await self._store.get(key, timeout_s=CALL_S)
        return (found.mod_revision, _parsed(found.value, model, key)) if found else (0, None)

    async def _content(self, digest: str) -> bytes:
        cipher = self._cipher
        found = await self._store.get(self._blob(digest, cipher), timeout_s=CALL_S)
        if found is None:  # it may have got another key since `refresh`
            head = await self._store.get(self._key, timeout_s=CALL_S)
            if head and (cipher := self._cipher_of(key_id_in(head.value))):
                found = await self._store.get(self._blob(digest, cipher), timeout_s=CALL_S)
        packed = found.value if found else b""
        if cipher is not None:
            packed = cipher.decrypt(packed, self._blob(digest, cipher))
        content = _unpacked(packed)
        if digest_of(content) != digest:
            raise ArchiveError(f"{self._blob(digest, cipher)} is missing or damaged in the store")
        return content

    def _blob(self, digest: str, cipher: Cipher | None) -> str:
        if cipher is None:
            return self._keys.config_blob(self._resource, digest)
        return self._keys.config_encrypted(self._resource, cipher.name_of(digest))

    def _put(self, digest: str, packed: bytes, cipher: Cipher | None) -> Put:
        key = self._blob(digest, cipher)
        return Put(key, cipher.encrypt(packed, key) if cipher else packed)


def _parsed(value: bytes, model: type[_R], what: str) -> _R:
    try:
        return model.from_bytes(value)
    except ValidationError:
        raise ArchiveError(f"{what} is damaged, or was written by a newer version") from None


def _unpacked(packed: bytes) -> bytes:
    try:
        return zlib.decompressobj().decompress(packed, FILE_BYTES)
    except zlib.error:
        return b""


def _sorted(digests: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(digests))


def _batches(puts: Iterable[Put]) -> Iterator[list[Put]]:
    """Split `puts` into lists that each fit into a transaction. At least one list is yielded."""
    batch: list[Put] = []
    size = 0
    for put in puts:
        if batch and (len(batch) == BATCH_KEYS or size + len(put.value) > BATCH_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(put)
        size += len(put.value)
    yield batch


def _retained(versions: tuple[Version, ...], keep: int) -> tuple[Version, ...]:
    versions = versions[-keep:]
    while sum(version.added_bytes for version in versions[1:]) > HISTORY_BYTES:
        versions = versions[1:]
    return versions
