"""`config-sync` with real files."""

import errno
import os
import random
import shutil
from pathlib import Path

import pytest

from clusterctl.bootstrap.backup import collect
from reconciler.adapters.linux.config_files import reading
from reconciler.config_sync.manifest import Selection, digest_of
from reconciler.ports.driver import PermitExpired, ResourceError, ResourceState
from reconciler.ports.store import Delete, Denied, Transaction, Unavailable
from reconciler.resources import _synchronising
from tests.reconciler.config_sync.config_sync_setup import scatter
from tests.support.config_sync.servers import KEYS, Servers
from tests.support.resources.places import permit, permit_for
from tests.support.services.bed import lacks, sample, told, until


async def until_published(servers: Servers, **files: str) -> None:
    async def holds() -> bool:
        return await servers.published() == files

    await until(holds, 0.01)


def listing(folder: Path) -> dict[Path, object]:
    def content(path: Path) -> object:
        return path.readlink() if path.is_symlink() else path.is_dir() or path.read_bytes()

    return {
        path: (content(path), path.lstat().st_mode, path.lstat().st_uid, os.listxattr(path))
        for path in (folder, *folder.rglob("*"))
    }


@pytest.mark.parametrize("seed", range(12))
async def test_any_tree_becomes_the_published_one(servers: Servers, seed: int) -> None:
    rng, folder, outside = random.Random(seed), servers.folder, servers.folder.parent / "outside"
    folder.rename(outside)
    scatter(folder, rng, outside)
    wanted = listing(folder)
    await servers.start()
    shutil.rmtree(folder)
    if seed % 4:
        scatter(folder, rng, outside)
    await servers.start()
    assert listing(folder) == wanted
    assert list(outside.iterdir()) == []
    assert len((await servers.archive()).head.versions) == 1


async def test_what_no_version_has_is_copied_before_it_is_replaced(servers: Servers) -> None:
    servers.write(a="1", own="n1")
    await servers.start(exclude=["own"])
    servers.write(a="edited", extra="mine", own="n2", known="1")
    (event,) = told(await servers.start(), "config_replaced")
    assert servers.files() == {"a": "1", "own": "n2"}
    copies = event["directory"] / servers.folder.relative_to("/")
    saved = {p.name: p.read_text() for p in copies.iterdir()}
    assert saved == {"a": "edited", "extra": "mine", "known": "1"}


async def test_a_first_server_without_the_folder_deletes_nothing(servers: Servers) -> None:
    servers.folder.rmdir()
    await servers.start()
    servers.folder.mkdir()
    servers.write(a="1")
    await servers.start()
    assert await servers.published() == servers.files() == {"a": "1"}


async def test_a_first_server_with_an_empty_folder_deletes_nothing(servers: Servers) -> None:
    (servers.folder / "conf.d").mkdir()
    await servers.start()
    servers.write(a="1")
    await servers.start()
    assert await servers.published() == servers.files() == {"a": "1"}


async def test_a_folder_whose_disk_is_gone_deletes_nothing(servers: Servers) -> None:
    servers.write(a="1", b="2")
    driver = await servers.start()
    servers.folder.rename(servers.folder.with_name("unmounted"))
    servers.folder.mkdir(0o700)
    await driver.deactivate(1)
    assert "the folder is now empty" in told(driver, "config_not_published")[0]["reason"]
    assert len((await servers.archive()).head.versions) == 1

    driver = await servers.start()
    assert servers.files() == {"a": "1", "b": "2"}
    for name in "ab":
        (servers.folder / name).unlink()
    servers.write(**{".keep": ""})
    await driver.deactivate(2)
    assert await servers.published() == {".keep": ""}


async def test_changes_are_published_and_a_chosen_version_is_written(servers: Servers) -> None:
    servers.write(a="1")
    await servers.start(watching=True)
    (servers.folder / "new").mkdir()
    servers.write(a="2")
    await until_published(servers, a="2")
    archive = await servers.archive()
    await archive.choose(archive.head.versions[0], "anna", 0.0)
    await until(lambda: (servers.folder / "a").read_text() == "1", 0.01)
    (servers.folder / "other").mkdir()
    servers.write(**{"other/b": "3"})
    await until_published(servers, a="1", b="3")
    for text in "45":
        shutil.rmtree(servers.folder / "other")
        (servers.folder / "other").mkdir()
        await until_published(servers, a="1")
        servers.write(**{"other/b": text})
        await until_published(servers, a="1", b=text)


async def test_half_a_file_is_not_published(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_synchronising, "REPORTED_AFTER_S", 0.0)
    monkeypatch.setattr(reading, "WRITER_TIMEOUT_S", 3600.0)
    servers.write(a="1", b="[1]")
    driver = await servers.start(watching=True, format="json")
    with (servers.folder / "a").open("wb", buffering=0) as file:
        file.write(b"2")
        servers.write(b="[2,", c="3")
        await until_published(servers, a="1", b="[1]", c="3")
        await until(lambda: told(driver, "config_not_published"), 0.01)
        assert (await sample(driver, "config-sync")).warning
    await until_published(servers, a="2", b="[1]", c="3")


async def test_only_the_current_epoch_publishes(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    driver, commit = await servers.start(), servers.store.commit

    async def late(transaction: Transaction, **more: float) -> object:
        monkeypatch.undo()
        await servers.next_owner()
        return await commit(transaction)

    monkeypatch.setattr(servers.store, "commit", late)
    servers.write(a="late")
    await driver.deactivate(1)
    assert await servers.published() == {}
    assert (
        "no longer owns group web at epoch 1" in told(driver, "config_not_published")[0]["reason"]
    )


async def test_an_interrupted_publication_fails_no_stop_and_leaks_nothing(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    driver, commit, answers = await servers.start(), servers.store.commit, [True]

    async def once(transaction: Transaction, **more: float) -> object:
        if not answers:
            raise Unavailable("cut")
        return answers.pop() and await commit(transaction)

    monkeypatch.setattr(servers.store, "commit", once)
    servers.write(**{f"f{number}": f"text {number}" for number in range(101)})
    await driver.deactivate(1)
    monkeypatch.undo()
    assert (await driver.observe()).state is ResourceState.INACTIVE
    assert await servers.published() == {}
    shutil.rmtree(servers.folder)
    for text in "12341":
        await servers.change(a=text)
    _, backup = await collect(servers.store, KEYS)
    assert sum(item.key.startswith(KEYS.config) for item in backup) == 1 + 3 * 2
    assert await servers.published() == {"a": "1"}


async def test_a_restore_that_fails_changes_nothing(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    await servers.change(a="old", b="old")
    await servers.change(a="new", b="newer")
    servers.write(a="old", b="old")
    with pytest.raises(PermitExpired):
        await (await servers.next_owner()).activate(permit_for(2, servers.epoch))

    def full(descriptor: int) -> None:
        if os.fstat(descriptor).st_size > 3:
            raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(ResourceError, match="b cannot be restored: No space"):
        await servers.start()
    lost = Delete(KEYS.config_blob("one", digest_of(b"newer")))
    await servers.store.commit(Transaction((), (lost,)))
    with pytest.raises(ResourceError, match="missing or damaged"):
        await servers.start()
    assert servers.files() == {"a": "old", "b": "old"}


async def test_a_store_that_takes_no_writes_holds_up_no_start(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def denied(*_: object, **__: object) -> None:
        raise Denied("no")

    await servers.change(a="1")
    driver = await servers.next_owner(exclude=["b"])
    monkeypatch.setattr(servers.store, "commit", denied)
    assert "next: clusterctl config allow" in await lacks(driver)
    await driver.activate(permit(servers.epoch))
    assert (await driver.observe()).state is ResourceState.ACTIVE


async def test_only_the_keys_follow(servers: Servers) -> None:
    path = {"path": f"{servers.folder}/db", "keys": ["db/size", "db/gone"], "format": "ini"}
    servers.write(db="[db]\nid = 1\nsize = 9\ngone = 1\n")
    driver = await servers.start(**path)
    servers.write(db="[db]\nid = 1\nsize = 9\n")
    await driver.deactivate(1)
    servers.write(db="[db")
    assert "line 1 is not valid INI" in await lacks(await servers.next_owner(**path))
    servers.write(db="[db]\ngone\nsize=1\nid = 2\n")
    await servers.start(**path)
    assert servers.files() == {"db": "[db]\nsize = 9\nid = 2\n"}


async def test_limits_and_odd_files(servers: Servers) -> None:
    servers.write(**{"big": "x" * (2**20 + 1), "bad\udcff": "", "a~": "", "a": "1"})
    os.mkfifo(servers.folder / "pipe")
    await servers.start()
    assert await servers.published() == {"a": "1"}
    await servers.start()
    assert len(servers.files()) == 4
    servers.write(**dict.fromkeys("bcde", "x" * 2**20))
    driver = await servers.start()
    await driver.deactivate(servers.epoch)
    assert "more than 1000 files or 4MiB" in told(driver, "config_not_published")[0]["reason"]
    assert (len(servers.files()), await servers.published()) == (8, {"a": "1"})


def test_only_what_has_changed_is_read_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reading, "SETTLED_S", -60.0)
    selections = (Selection(path=str(tmp_path)),)
    for name in "ab":
        (tmp_path / name).write_text(name)
    first = reading.scan(selections)
    (tmp_path / "b").write_text("new")
    second = reading.scan(selections, first)
    assert second == reading.scan(selections)
    assert second.entries[1] is first.entries[1]


def test_a_version_reaches_nothing_outside_the_spec() -> None:
    paths = ("/etc/a/../b", "/etc/ab", "/etc/a//b", "/etc", "/etc/a/x/y/z", "/etc/a/b")
    assert list(filter(Selection(path="/etc/a", exclude=("x/y",)).covers, paths)) == ["/etc/a/b"]
