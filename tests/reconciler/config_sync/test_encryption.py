"""Encrypted archives, and the way to them from plain ones."""

import asyncio
import json
import zlib
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from clusterctl.bootstrap import cluster_key, restoring
from clusterctl.bootstrap.protection import _encrypt_all, protect_new_cluster
from clusterctl.client.failure import Failure
from clusterctl.host.layout import Layout
from reconciler.config_sync import archive as archives
from reconciler.config_sync.archive import DamagedHead, Overtaken, Publisher
from reconciler.config_sync.encryption import (
    Cipher,
    Protection,
    files_keys,
    id_of,
    key_id_in,
    read_files_keys,
)
from reconciler.config_sync.manifest import Manifest, digest_of
from reconciler.ports.driver import ResourceError
from reconciler.ports.store import Put, Transaction, Unavailable
from tests.support.config_sync.servers import KEYS, Servers

KEY, NEW = "ab" * 32, "ef" * 32


async def protect(servers: Servers, key: str = KEY) -> None:
    servers.files_keys = [key]
    put = Put(KEYS.protection, Protection(files_key=id_of(key)).to_bytes())
    await servers.store.commit(Transaction((), (put,)))


async def readable(servers: Servers) -> bytes:
    """Return what somebody without the key finds in the store."""
    found = b""
    for item in (await servers.store.list(KEYS.config)).items:
        found += item.key.encode() + item.value
        with suppress(zlib.error):
            found += zlib.decompress(item.value)
    return found


async def is_hidden(servers: Servers) -> bool:
    found = await readable(servers)
    return not any(s in found for s in (b"hunter2", b"secrets", digest_of(b"hunter2").encode()))


async def test_a_protected_store_shows_no_content_name_or_digest(servers: Servers) -> None:
    await protect(servers)
    await servers.change(secrets="hunter2")
    assert await is_hidden(servers)
    (servers.folder / "secrets").unlink()
    await servers.start()
    assert servers.files() == {"secrets": "hunter2"}
    await (await servers.archive()).forget()
    assert await readable(servers) == b""


async def test_without_the_key_nothing_starts_or_changes(servers: Servers) -> None:
    await protect(servers)
    await servers.change(secrets="hunter2")
    before, servers.files_keys = await readable(servers), ["cd" * 32]
    with pytest.raises(ResourceError, match=r"cluster\.key"):
        await servers.start()
    assert (await readable(servers), servers.files()) == (before, {"secrets": "hunter2"})


@pytest.mark.parametrize("commits", range(4))
async def test_an_interrupted_conversion_loses_no_version(
    servers: Servers, commits: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    await servers.change(secrets="hunter2")
    await protect(servers)
    commit, left = servers.store.commit, iter(range(commits))

    async def failing(*args: Any, **more: Any) -> Any:
        if next(left, None) is None:
            raise Unavailable("cut")
        return await commit(*args, **more)

    with monkeypatch.context() as patch:
        patch.setattr(archives, "BATCH_KEYS", 1)
        patch.setattr(servers.store, "commit", failing)
        with pytest.raises(Unavailable):
            await (await servers.archive()).encrypt(id_of(KEY))
    await servers.change(more="1")
    assert not await is_hidden(servers)
    reader = await servers.archive()
    await (await servers.archive()).encrypt(id_of(KEY))
    assert await is_hidden(servers)
    for archive in (reader, await servers.archive()):  # one has read the plain head
        old = await archive.manifest(archive.head.versions[-2])
        assert list((await archive.contents(old.digests)).values()) == [b"hunter2"]
    assert await servers.published() == {"secrets": "hunter2", "more": "1"}


@pytest.mark.parametrize("commits", range(6))
async def test_an_interrupted_change_of_the_key_loses_no_version(
    servers: Servers, commits: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    await protect(servers)
    await servers.change(secrets="hunter2")
    servers.files_keys = [KEY, NEW]
    commit, left = servers.store.commit, iter(range(commits))

    async def failing(*args: Any, **more: Any) -> Any:
        if next(left, None) is None:
            raise Unavailable("cut")
        return await commit(*args, **more)

    with monkeypatch.context() as patch:
        patch.setattr(archives, "BATCH_KEYS", 1)
        patch.setattr(servers.store, "commit", failing)
        with pytest.raises(Unavailable):
            await (await servers.archive()).encrypt(id_of(NEW))
    await servers.change(more="1")
    reader = await servers.archive()
    await (await servers.archive()).encrypt(id_of(NEW))
    stored = (await servers.store.list(KEYS.config)).items
    assert {key_id_in(item.value) for item in stored} == {id_of(NEW)}
    servers.files_keys = [NEW]
    for archive in (reader, await servers.archive()):
        old = await archive.manifest(archive.head.versions[-2])
        assert list((await archive.contents(old.digests)).values()) == [b"hunter2"]
    assert await servers.published() == {"secrets": "hunter2", "more": "1"}


def interfere(
    servers: Servers, patch: pytest.MonkeyPatch, other: Callable[[int], Awaitable[None]]
) -> None:
    """Run `other` before each commit but its own, with the number of that commit."""
    commit, numbers, busy = servers.store.commit, count(1), asyncio.Lock()

    async def later(*args: Any, **more: Any) -> Any:
        if not busy.locked():
            async with busy:
                await other(next(numbers))
        return await commit(*args, **more)

    patch.setattr(archives, "BATCH_KEYS", 1)
    patch.setattr(servers.store, "commit", later)


@pytest.mark.parametrize("was_plain", [True, False])
async def test_files_that_keep_changing_get_the_key(
    servers: Servers, was_plain: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not was_plain:
        await protect(servers)
    await servers.change(a="1", b="2", c="3", d="4")
    servers.files_keys = [KEY, NEW]

    async def publish(number: int) -> None:
        if number % 4 == 1:
            await servers.change(counter=str(number))

    with monkeypatch.context() as patch:
        interfere(servers, patch, publish)
        await _encrypt_all(servers.open(""), id_of(NEW), "again")
    servers.files_keys = [NEW]
    archive = await servers.archive()
    await archive.sweep()
    stored = (await servers.store.list(KEYS.config)).items
    assert {key_id_in(item.value) for item in stored} == {id_of(NEW)}
    assert len(await archive.contents(await archive.stored())) == len(stored) - 1
    assert await servers.published() == servers.files()


@pytest.mark.parametrize("at", range(1, 6))
async def test_two_conversions_lose_no_version(
    servers: Servers, at: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    await protect(servers)
    await servers.change(secrets="hunter2")
    servers.files_keys = [KEY, NEW]

    async def convert(number: int) -> None:
        if number == at:
            await (await servers.archive()).encrypt(id_of(KEY))

    interfere(servers, monkeypatch, convert)
    await _encrypt_all(servers.open(""), id_of(NEW), "again")
    archive = await servers.archive()
    assert all([await archive.manifest(version) for version in archive.head.versions])
    assert await servers.published() == {"secrets": "hunter2"}


async def test_files_that_always_win_are_named(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    await servers.change(counter="0")
    await protect(servers)
    monkeypatch.setattr(archives, "RACES", 2)
    interfere(servers, monkeypatch, lambda number: servers.change(counter=str(number)))
    with pytest.raises(Failure, match="clusterctl config history one"):
        await _encrypt_all(servers.open(""), id_of(KEY), "again")


async def test_damage_holds_up_no_other_files_and_has_a_way_out(servers: Servers) -> None:
    await protect(servers)
    await servers.change(good="1", bad="2")
    blob = KEYS.config_encrypted("one", Cipher(id_of(KEY), [KEY]).name_of(digest_of(b"2")))
    cut = Cipher(id_of(KEY), [KEY]).encrypt(b"{}", "")[:-1]
    await servers.store.commit(Transaction((), (Put(blob, cut), Put(KEYS.config_head("a"), cut))))
    servers.files_keys = [KEY, NEW]
    with pytest.raises(Failure, match=r"clusterctl config forget a$"):
        await _encrypt_all(servers.open(""), id_of(NEW), "again")
    with pytest.raises(DamagedHead) as damage:
        await servers.open("a").refresh()
    servers.files_keys = [NEW]
    assert await (await servers.archive()).contents([digest_of(b"1")])
    await servers.open("a").forget(damage.value.unchanged)
    await _encrypt_all(servers.open(""), id_of(NEW), "again")


async def test_no_archive_begins_with_a_replaced_key(servers: Servers) -> None:
    await protect(servers)
    await servers.next_owner()
    archive = await servers.archive()
    await protect(servers, NEW)
    with pytest.raises(Overtaken):
        await archive.publish(Publisher("n1", "web", 1), Manifest(), {}, 0.0, 3)


def test_a_value_is_read_only_unchanged_and_in_its_place() -> None:
    cipher = Cipher(id_of(KEY), [KEY])
    value = cipher.encrypt(b"hunter2", "here")
    assert b"hunter2" not in value
    assert value != cipher.encrypt(b"hunter2", "here"), "a nonce is never used twice"
    assert [cipher.decrypt(value, place) for place in ("here", "there")] == [b"hunter2", b""]
    assert cipher.decrypt(value[:-1] + bytes([value[-1] ^ 1]), "here") == b""


@pytest.mark.parametrize("is_running", [True, False])
async def test_files_outlive_the_loss_of_their_key(servers: Servers, is_running: bool) -> None:
    await protect(servers)
    servers.switch_to("b")
    await servers.change(shared="old")
    servers.switch_to("a")
    driver = await servers.start()
    servers.write(shared="new")
    await driver.deactivate(servers.epoch)
    servers.switch_to("b")
    servers.write(draft="only here")
    servers.switch_to("a")
    running = await servers.start(watching=True) if is_running else None
    await protect(servers, NEW)
    await servers.open(servers.name).forget()
    if running is None:
        await servers.start()
    async with asyncio.timeout(60):
        while not await servers.published():  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    assert await servers.published() == servers.files() == {"shared": "new"}
    await servers.close()
    servers.switch_to("b")
    await servers.start()
    saved = servers.folder.with_name("state-b").rglob("shared")
    assert [path.read_text() for path in saved] == ["old"]
    assert servers.files() == {"shared": "new", "draft": "only here"}


async def test_no_plain_archive_begins_after_the_step(servers: Servers) -> None:
    await servers.next_owner()
    archive = await servers.archive()
    await protect(servers)
    with pytest.raises(Overtaken):
        await archive.publish(Publisher("n1", "web", 1), Manifest(), {}, 0.0, 3)


def test_rotations_keep_the_key_of_the_files(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    layout.prepare()
    layout.cluster_key.write_text(json.dumps({"keys": ["01" * 32]}))
    (first,) = read_files_keys(layout.cluster_key)
    for keys in (["02", "01"], ["02"], ["03", "02"], ["03"]):
        cluster_key.write_keys(layout, [key * 32 for key in keys])
        assert read_files_keys(layout.cluster_key)[0] == first
    assert "01" * 32 not in layout.cluster_key.read_text()


@pytest.mark.parametrize("has_specs", [False, True])
async def test_a_repeated_init_leaves_an_older_cluster_as_it_is(
    servers: Servers, tmp_path: Path, has_specs: bool
) -> None:
    (tmp_path / "key").write_text(json.dumps({"keys": [KEY]}))
    if has_specs:
        await servers.store.commit(Transaction((), (Put(KEYS.head, b"{}"),)))
    await protect_new_cluster(servers.store, KEYS, tmp_path / "key")
    assert (await servers.store.get(KEYS.protection) is None) == has_specs


@pytest.mark.parametrize("with_secrets", [True, False])
@pytest.mark.parametrize("own", [None, "damaged", json.dumps({"keys": ["02" * 32]})])
def test_a_restore_brings_the_key_or_says_that_it_is_missing(
    tmp_path: Path, own: str | None, *, with_secrets: bool
) -> None:
    layout, saved = Layout(tmp_path), json.dumps({"keys": ["01" * 32]}).encode()
    layout.prepare()
    if own is not None:
        layout.cluster_key.write_text(own)
    (key,) = files_keys(saved)
    backup: Any = SimpleNamespace(
        values={"head": Cipher(id_of(key), [key]).encrypt(b"{}", "head"), "spec": b"{}"},
        files={"secrets/cluster.key": saved} if with_secrets else {},
    )
    assert restoring.bring_files_keys(layout, backup) is with_secrets
    assert (key in read_files_keys(layout.cluster_key)) is with_secrets
    if own and own != "damaged":
        assert cluster_key.read_keys(layout) == ["02" * 32]
