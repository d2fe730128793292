"""The files of a renamed resource continue from its last version."""

import shutil

import pytest

from reconciler.config_sync.archive import ConfigArchive
from reconciler.config_sync.manifest import Manifest, Selection
from reconciler.config_sync.predecessors import find_sources
from tests.support.config_sync.servers import KEYS, Servers
from tests.support.services.bed import lacks, told


@pytest.fixture(autouse=True)
async def renamed_while_n1_is_outdated(servers: Servers) -> None:
    servers.switch_to("n1")
    await servers.change(a="old", b="1", gone="1")
    servers.switch_to("n2")
    await servers.change(a="new")
    (servers.folder / "gone").unlink()
    await servers.change()
    servers.switch_to("n1")
    servers.name = "two"


@pytest.mark.parametrize("has_baseline", [True, False])
async def test_a_rename_publishes_no_outdated_files(servers: Servers, has_baseline: bool) -> None:
    if not has_baseline:
        shutil.rmtree(servers.folder.with_name("state-n1"))
    assert not told(await servers.start(), "config_conflict")
    assert await servers.published() == servers.files() == {"a": "new", "b": "1"}


async def test_a_rename_keeps_a_local_change(servers: Servers) -> None:
    servers.write(b="edited")
    assert not await lacks(await servers.next_owner())
    await servers.start()
    assert await servers.published() == {"a": "new", "b": "edited"}


async def test_renaming_back_revives_no_old_version(servers: Servers) -> None:
    await servers.change(a="newer")
    servers.switch_to("n2")
    assert not await lacks(await servers.next_owner())
    servers.name = "one"
    await servers.change(b="2")
    servers.switch_to("n1")
    assert not told(await servers.start(), "config_conflict")
    assert await servers.published() == servers.files() == {"a": "newer", "b": "2"}


async def test_a_rename_without_the_old_versions_is_a_conflict(servers: Servers) -> None:
    await ConfigArchive(servers.store, KEYS, "one").forget()
    await servers.change()
    servers.switch_to("n2")
    assert told(await servers.start(), "config_conflict")


async def test_the_same_path_on_other_servers_is_not_inherited(servers: Servers) -> None:
    selections = (Selection(path=str(servers.folder)),)
    sources = await find_sources(await servers.archive(), selections, (), ("n3", "n4"))
    assert await sources.newest() == Manifest()
