"""Editing a folder of specs without a cluster, on real files."""

# ruff: noqa: ASYNC240 - the files are tiny, and nothing else runs meanwhile

import errno
import os
from collections.abc import AsyncIterator
from pathlib import Path

import httpx2
import pytest

from clusterctl.sync import committing
from clusterctl.web.console.configure.folder import FolderEditor
from tests.support.configure.fixtures import Page, all_types

GROUP = (
    "apiVersion: clusterctl/v1\nkind: Group\nmetadata: {name: %s}\nspec:\n  servers: [n1]  # why\n"
)
BOTH = f"{GROUP % 'web'}---\n{GROUP % 'db'}"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "specs").mkdir()
    (path := tmp_path / "specs/groups.yaml").write_text(BOTH)
    path.chmod(0o640)
    return path


@pytest.fixture
async def home(file: Path) -> AsyncIterator[Page]:
    editor = FolderEditor(file.parent, all_types())
    transport = httpx2.ASGITransport(editor.app)
    async with httpx2.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
        yield Page(client, await client.get(editor.home))


async def test_a_form_changes_only_its_value_in_the_file(home: Page, file: Path) -> None:
    assert "group/web" in home.words
    page = await home.go(f"{home.url}?ref=Group/web")
    assert (await page.press("Save", {"spec.servers": "n2"})).url == home.url
    assert file.read_text() == BOTH.replace("n1", "n2", 1)
    assert file.stat().st_mode & 0o777 == 0o640


async def test_an_empty_folder_gets_and_loses_its_first_object(home: Page, file: Path) -> None:
    tool = file.rename(file.with_name(".pre-commit-config.yaml"))
    await (await home.go(f"{home.url}?topic=Group")).press("Save", {"text": GROUP % "new"})
    assert file.with_name("new.yaml").read_text() == GROUP % "new"
    await (await home.go(f"{home.url}?ref=Group/new")).press("Remove it from the file")
    assert list(file.parent.iterdir()) == [tool]


async def test_nothing_is_written_that_is_invalid_or_overwrites(home: Page, file: Path) -> None:
    page, new = await home.go(f"{home.url}?ref=Group/web"), await home.go(f"{home.url}?topic=Group")
    assert (await page.press("Save", {"text": GROUP % "web" + "  nonsense: 1\n"})).status == 422
    assert (await page.press("Save", {"text": GROUP % "renamed"})).status == 422
    taken = await new.press("Save", {"text": GROUP.replace("n1", "n3") % "db"})
    assert "has changed in the files" in taken.words
    assert file.read_text() == BOTH
    file.write_text(theirs := BOTH.replace("n1", "n3"))
    assert "has changed in the files" in (await page.press("Save", {"spec.servers": "n2"})).words
    assert file.read_text() == theirs


async def test_a_file_outside_the_folder_is_not_written(home: Page, file: Path) -> None:
    file.symlink_to(outside := file.rename(file.parents[1] / "outside.yaml"))
    page = await home.go(f"{home.url}?ref=Group/web")
    assert "points outside the folder" in (await page.press("Save", {"spec.servers": "n2"})).words
    assert outside.read_text() == BOTH


async def test_nothing_is_served_without_the_secret(home: Page) -> None:
    for path in ("/", "/wrong", "/wrong?ref=Group/web"):
        assert (await home.go(path)).status == 404


async def test_a_full_disk_changes_no_file(
    home: Page, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spec = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: m}\n"
    spec += "spec: {type: script, group: web, start: {file: z.sh}}\n"
    file.write_text(spec)
    file.with_name("z.sh").write_text("#!/bin/sh\n")
    before, replace_file = (
        {p: p.read_text() for p in file.parent.iterdir()},
        committing.replace_file,
    )

    def second_fails(path: Path, data: bytes, **options: object) -> None:
        if "z.sh" in path.name:
            raise OSError(errno.ENOSPC, "No space left on device")
        replace_file(path, data, **options)

    monkeypatch.setattr(committing, "replace_file", second_fails)
    page = await home.go(f"{home.url}?ref=Resource/m")
    page = await page.press("Save", {"text": spec + "# new\n", "file:z.sh": "#!/bin/bash\n"})
    assert "No space left" in page.words
    assert {path: path.read_text() for path in file.parent.iterdir()} == before


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
async def test_a_file_keeps_its_owner(home: Page, file: Path) -> None:
    os.chown(file, 1234, 5678)
    await (await home.go(f"{home.url}?ref=Group/web")).press("Save", {"spec.servers": "n2"})
    assert "n2" in file.read_text()
    assert (file.stat().st_uid, file.stat().st_gid) == (1234, 5678)


async def test_a_removed_object_does_not_return_through_a_link(home: Page, file: Path) -> None:
    file.write_text(GROUP % "web")
    file.with_name("a.yaml").symlink_to(file)
    await (await home.go(f"{home.url}?ref=Group/web")).press("Remove it from the file")
    assert list(file.parent.iterdir()) == []


async def test_the_folder_is_synced_after_its_file_is_replaced(
    home: Page, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    synced = []
    monkeypatch.setattr(
        committing, "sync_directory", lambda folder: synced.append((folder, file.read_text()))
    )
    page = await home.go(f"{home.url}?ref=Group/web")
    await page.press("Save", {"text": GROUP % "web" + "# new\n"})
    assert [(folder, "# new" in text) for folder, text in synced] == [(file.parent.resolve(), True)]
