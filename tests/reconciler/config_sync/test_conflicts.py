"""Replaced local content is reported until it is reviewed, and half-written files do not spread."""

import shutil

import pytest

from reconciler.adapters.linux.config_files import reading, saved_copies
from reconciler.ports.driver import PermitExpired
from tests.reconciler.config_sync.conflicts_setup import warnings
from tests.support.config_sync.servers import Servers
from tests.support.resources.places import permit_for
from tests.support.services.bed import told


@pytest.fixture(autouse=True)
def on_n1(servers: Servers) -> None:
    servers.switch_to("n1")


@pytest.mark.parametrize("limit", ["FILE_BYTES", "MAX_ENTRIES"])
async def test_files_that_were_too_large_to_publish_are_a_conflict(
    servers: Servers, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    monkeypatch.setattr(reading, limit, 3)
    await servers.change(**dict.fromkeys("abcd", "precious"))
    servers.switch_to("n2")
    await servers.change(a="new")
    servers.switch_to("n1")
    assert not await warnings(servers)
    copies = told(await servers.start(), "config_replaced")[0]["directory"]
    assert (copies / servers.folder.relative_to("/") / "a").read_text() == "precious"
    assert copies in await warnings(servers)


async def test_a_conflict_without_a_baseline_lasts_until_it_is_reviewed(
    servers: Servers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(saved_copies, "KEPT_COPIES", 1)
    await servers.change(a="1")
    copies = []
    for text in ("first", "second"):
        shutil.rmtree(servers.folder.with_name("state-n1") / "config-baselines")
        servers.write(a=text)
        copies.append(told(await servers.start(), "config_replaced")[0]["directory"])
    servers.name = "renamed"
    for directory in copies:
        assert directory in await warnings(servers)
        shutil.rmtree(directory)
    assert not await warnings(servers)


async def test_an_overruled_deletion_warns(servers: Servers) -> None:
    await servers.change(a="1", b="1")
    (servers.folder / "a").unlink()
    servers.switch_to("n2")
    await servers.change(a="2")
    servers.switch_to("n1")
    with pytest.raises(PermitExpired):
        await (await servers.next_owner()).activate(permit_for(2, servers.epoch))
    assert not await warnings(servers)
    await servers.start()
    assert f"{servers.folder}/a" in await warnings(servers)


async def test_a_standby_older_than_the_history_has_no_conflict(servers: Servers) -> None:
    await servers.change(a="1")
    servers.switch_to("n2")
    for text in "234":
        await servers.change(a=text)
    servers.switch_to("n1")
    assert told(await servers.start(), "config_replaced")
    assert not await warnings(servers)


@pytest.mark.parametrize(
    ("text", "is_kept"), [("a=1\nb", False), ("a=2\n\0\0\0\0", False), ("a=1\n", True)]
)
async def test_a_half_written_file_is_restored(servers: Servers, text: str, is_kept: bool) -> None:
    await servers.change(a="a=1\nb=2\n")
    servers.write(a=text)
    await servers.start()
    assert await servers.published() == {"a": text if is_kept else "a=1\nb=2\n"}
    assert bool(await warnings(servers)) != is_kept


@pytest.mark.parametrize("seen_intact", [True, False])
async def test_a_change_at_a_crash_is_not_published(servers: Servers, seen_intact: bool) -> None:
    servers.write(a="whole")
    await servers.start()
    if seen_intact:
        assert not await warnings(servers)
    servers.write(a="other")
    assert not await warnings(servers)
    assert bool(told(await servers.start(), "config_conflict")) != seen_intact
    assert await servers.published() == {"a": "other" if seen_intact else "whole"}
