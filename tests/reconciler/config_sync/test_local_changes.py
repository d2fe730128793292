"""What a start does with files that changed while the group ran elsewhere, or not at all."""

import errno
import random
import shutil
from pathlib import Path

import pytest

from reconciler.adapters.linux.config_files import baselines, reading, writing
from reconciler.config_sync.manifest import Manifest, Selection, next_manifest
from reconciler.config_sync.merge import plan_restore
from reconciler.resources import _synchronising
from tests.reconciler.config_sync.config_sync_setup import scatter
from tests.reconciler.config_sync.local_changes_setup import keyed
from tests.support.config_sync.servers import Servers
from tests.support.resources.places import permit
from tests.support.services.bed import lacks, sample, told, until


@pytest.fixture(autouse=True)
def on_n1(servers: Servers, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_synchronising, "REPORTED_AFTER_S", 0.0)
    servers.switch_to("n1")


async def test_changes_while_the_group_was_stopped_are_kept(servers: Servers) -> None:
    await servers.change(a="1", gone="1")
    servers.write(a="2", new="3")
    (servers.folder / "gone").unlink()
    assert told(await servers.start(), "config_kept")
    assert await servers.published() == servers.files() == {"a": "2", "new": "3"}


async def test_an_update_on_a_standby_that_never_ran_the_group_is_kept(servers: Servers) -> None:
    await servers.change(a="1", b="edited")
    servers.switch_to("n2")
    servers.write(a="1", b="default")
    assert not await lacks(await servers.next_owner())
    servers.write(a="updated")
    assert not await lacks(await servers.next_owner())
    (conflict,) = told(await servers.start(), "config_conflict")
    assert conflict["path"] == f"{servers.folder}/b"  # a default, or an edit before the baseline
    assert await servers.published() == servers.files() == {"a": "updated", "b": "edited"}


@pytest.mark.parametrize("was_stored", [False, True])
async def test_a_conflict_warns_until_its_copy_is_removed(
    servers: Servers, was_stored: bool
) -> None:
    if was_stored:  # then only the baseline shows that somebody has edited the file
        await servers.change(a="mine")
    await servers.change(a="1")
    servers.switch_to("n2")
    await servers.change(a="theirs")
    servers.switch_to("n1")
    servers.write(a="mine")
    driver = await servers.start(watching=True)
    copies = told(driver, "config_replaced")[0]["directory"]
    copy = copies / servers.folder.relative_to("/") / "a"
    assert (servers.files(), copy.read_text()) == ({"a": "theirs"}, "mine")
    await until(lambda: told(driver, "config_not_published"), 0.01)
    assert copies in (await sample(driver, "config-sync")).reason
    shutil.rmtree(copies)
    servers.write(a="merged")
    await until(lambda: not driver.place.host.claims.all()["one"].problem, 0.01)


@pytest.mark.parametrize(("damaged", "form"), [("", None), ("[1,", "json")])
async def test_a_damaged_file_is_restored(servers: Servers, damaged: str, form: str | None) -> None:
    await servers.change(a="[1]")
    servers.write(a=damaged)
    assert told(await servers.start(format=form), "config_conflict")
    assert servers.files() == {"a": "[1]"}


async def test_an_emptied_folder_is_restored(servers: Servers) -> None:
    await servers.change(a="1")
    (servers.folder / "a").unlink()
    await servers.start()
    assert servers.files() == {"a": "1"}


async def test_a_chosen_version_overrules_a_local_change(servers: Servers) -> None:
    await servers.change(a="1")
    servers.write(a="2")
    archive = await servers.archive()
    await archive.choose(archive.head.versions[-1], "anna", 0.0)
    assert told(await servers.start(), "config_replaced")
    assert servers.files() == {"a": "1"}


async def test_a_baseline_that_cannot_be_saved_revives_no_old_file(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object, **__: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    await servers.change(a="1")
    monkeypatch.setattr(baselines, "replace_file", full)
    await servers.change(a="2")
    servers.switch_to("n2")
    await servers.change(a="1")
    servers.switch_to("n1")
    await servers.start()
    assert servers.files() == {"a": "1"}


def test_an_edit_during_a_restore_is_saved(servers: Servers, tmp_path: Path) -> None:
    selections = (Selection(path=str(servers.folder)),)
    servers.write(a="new")
    new = reading.scan(selections)
    servers.write(a="old")
    old = reading.scan(selections)
    plan = plan_restore(old, next_manifest(new, Manifest()), frozenset(old.contents), None)
    servers.write(a="just edited")
    result = writing.restore(plan, new.contents, tmp_path / "copies", permit(1))
    assert result.conflicts
    assert next(Path(result.copies).rglob("a")).read_text() == "just edited"


async def test_a_folder_over_its_limit_still_starts_and_follows(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reading, "MAX_ENTRIES", 5)
    cache = dict.fromkeys("abcdef", "cached")
    await servers.change(z="1", gone="1")
    await servers.change(z="2", **cache)
    servers.switch_to("n2")
    await servers.change()
    assert servers.files() == {"z": "2", "gone": "1"}
    (servers.folder / "gone").unlink()
    await servers.change(z="3")
    servers.switch_to("n1")
    assert not await lacks(await servers.next_owner())
    await servers.start()
    assert servers.files() == {"z": "3", **cache}


async def test_a_restart_keeps_files_that_outgrew_the_limits(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reading, "FILE_BYTES", 4)
    monkeypatch.setattr(reading, "TOTAL_BYTES", 6)
    await servers.change(a="1", b="1", c="1")
    await servers.change(a="too long", b="long", c="long")
    await servers.start()
    assert servers.files() == {"a": "too long", "b": "long", "c": "long"}
    assert await servers.published() == {"a": "1", "b": "long", "c": "1"}


async def test_a_key_that_matches_nothing_is_reported_and_deletes_nothing(servers: Servers) -> None:
    servers.write(db="[db]\nsise = 9\n")
    driver = await servers.start(watching=True, **keyed(servers, "db/size"))
    await until(lambda: told(driver, "config_not_published"), 0.01)
    assert "db/size matches nothing" in (await sample(driver, "config-sync")).reason
    await driver.deactivate(1)
    servers.switch_to("n2")
    servers.write(db="[db]\nsize = 1\n")
    await servers.start(**keyed(servers, "db/size"))
    assert servers.files() == {"db": "[db]\nsize = 1\n"}


async def test_a_refused_key_is_not_published_and_is_set_once_that_is_safe(
    servers: Servers,
) -> None:
    path = keyed(servers, "e/p", form="yaml")
    servers.write(db="e: {p: 9}\n")
    await servers.start(**path)
    servers.switch_to("n2")
    servers.write(db="d: &d {p: 1}\ne: *d\n")
    driver = await servers.start(watching=True, **path)
    await until(lambda: told(driver, "config_not_published"), 0.01)
    assert servers.files() == {"db": "d: &d {p: 1}\ne: *d\n"}
    assert await servers.published() == {"db": "p: 9\n"}
    (servers.folder / "edited").write_text("e: {p: 1}\n")
    (servers.folder / "edited").rename(servers.folder / "db")
    await until(lambda: (servers.folder / "db").read_text() == "e: {p: 9}\n", 0.01)


@pytest.mark.parametrize("seed", range(6))
async def test_no_local_content_vanishes_in_random_trees(
    servers: Servers, tmp_path: Path, seed: int
) -> None:
    rng = random.Random(seed)
    for step in range(6):
        servers.switch_to(rng.choice(("n1", "n2")))
        target = rng.choice(
            [servers.folder, *sorted(filter(Path.is_dir, servers.folder.rglob("*")))]
        )
        shutil.rmtree(target)
        scatter(target, rng, tmp_path / "outside")
        edited = {path: f"{step} {path}" for path in target.rglob("*") if path.is_file()}
        for path, text in edited.items():
            path.write_text(text)
        copies = [event["directory"] for event in told(await servers.start(), "config_replaced")]
        for path, text in edited.items():
            places = (Path(f"{root}{path}") for root in ("", *copies))
            assert text in [place.read_text() for place in places if place.is_file()]
