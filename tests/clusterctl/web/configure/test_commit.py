"""A draft becomes a commit in a real repository, and the syncer applies that."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from clusterctl.planning.edits import Content, Edit
from clusterctl.sync.committing import NotCommitted, Repository
from clusterctl.sync.folder import Folder
from clusterctl.sync.git import GitError
from clusterctl.sync.plan import Policy
from clusterctl.sync.syncer import SyncLoop
from clusterctl.web.api.site import Site
from tests.clusterctl.web.configure.pages_setup import RETRIES, SAVE, SCRIPT
from tests.support.cli.fixtures import SPECS, FakeCluster
from tests.support.configure.fixtures import REVIEW, WEB, Opener, all_types, revision
from tests.support.sync.fixtures import commit, git, group, needs_git

pytestmark = needs_git
GROUP, ADDRESS = SPECS.split("---\n")[4:6]
MOVE = {"Group/web": Edit(old=Content(text=GROUP), new=Content(text=GROUP.replace("n2", "n3")))}


@pytest.fixture
def folder(cluster: FakeCluster) -> Path:
    found = Path(cluster.file("conf/prod/all.yaml", SPECS)).parent
    commit(found.parent)
    return found


def syncer(site: Site, folder: Path, commits_to: Repository | None = None) -> SyncLoop:
    origin = Folder(folder, site.types, site.connection.clock, 0.0)
    return SyncLoop(site.connection, origin, Policy(), site.types, print, commits_to)


async def test_followed_objects_are_not_applied(person: Opener, site: Site, folder: Path) -> None:
    await syncer(site, folder).step()
    review = await (await person(WEB)).press(SAVE, RETRIES)
    assert not review.buttons.keys() & {"Apply", "Commit to git"}
    for button, said in (("apply", "change it there"), ("commit", "no sync process can commit")):
        assert said in (await review.post(REVIEW, review.fields | {button: ""})).words
    assert await revision(site) == 2


@pytest.mark.long
async def test_a_draft_that_is_sent_twice_is_one_commit(
    person: Opener, site: Site, folder: Path, beside: Any
) -> None:
    beside(syncer(site, folder, Repository(folder)).run())
    await site.live.until(lambda view: view.cluster.revision == 2, 50)
    page = await person(WEB, name="bob")
    await page.post("/configure/paste", {"text": group("shop")})
    review = await page.press(SAVE, RETRIES)
    (folder / "notes.txt").touch()
    assert "has changes that are not committed" in (await review.press("Commit to git")).words
    (folder / "notes.txt").unlink()
    pages = await asyncio.gather(*(review.press("Commit to git", {"message": "-a"}) for _ in "12"))
    assert git(folder, "log", "--format=%an %s") == "bob -a\nAlice Change"
    assert (folder / "all.yaml").read_text() == SPECS.replace(
        GROUP, GROUP + "  activationRetries: 2\n"
    )
    assert (folder / "shop.yaml").read_text() == group("shop")
    view = await site.live.until(lambda view: view.cluster.revision == 3, 50)
    assert f"is now commit {view.cluster.stored.info.commit[:7]}" in pages[0].words


@pytest.mark.long
async def test_a_branch_gets_all_of_the_commit_or_nothing(folder: Path, tmp_path: Path) -> None:
    remote = tmp_path / "remote.git"
    git(folder.parent, "clone", "--bare", ".", str(remote))
    repository, hook = Repository(Path("prod"), str(remote), "main"), remote / "hooks/pre-receive"
    hook.write_text("#!/bin/sh\nexit 1\n")
    hook.chmod(0o755)
    edits = {**MOVE, "Resource/web-ip": Edit(old=Content(text=ADDRESS))}
    with pytest.raises(GitError, match="hook declined"):
        await repository.commit(edits, "bob", "Move", all_types())
    hook.unlink()
    await repository.commit(edits, "bob", "Move", all_types())
    wanted = SPECS.replace(ADDRESS + "---\n", "").replace("n1, n2", "n1, n3")
    assert git(remote, "show", "main:prod/all.yaml") == wanted.strip()


@pytest.mark.long
async def test_nothing_but_the_edited_objects_is_overwritten(folder: Path, tmp_path: Path) -> None:
    old, new = (Content(text=SCRIPT, files={"start.sh": f"#!/bin/sh\n{n}\n"}) for n in "12")
    (folder / "all.yaml").write_text(SPECS.replace("the shop", "newer"))
    (folder / "two.yaml").write_text(f"{SCRIPT}---\n{SCRIPT.replace('queue', 'twin')}")
    (folder / "start.sh").write_text(old.files["start.sh"])
    (tmp_path / "outside.yaml").write_text(shop := GROUP.replace("web", "shop"))
    (folder / "link.yaml").symlink_to(tmp_path / "outside.yaml")
    head, third = commit(folder.parent), Content(text=SCRIPT.replace("queue", "q"), files=new.files)
    for edits, said in (
        (MOVE, "group/web differs between the files"),
        ({"Resource/queue": Edit(old=old, new=new)}, "resource/twin would change too"),
        ({"Resource/q": Edit(new=third)}, "a different file start.sh"),
        ({"Group/shop": Edit(old=Content(text=shop))}, "points outside the repository"),
    ):
        with pytest.raises(NotCommitted, match=said):
            await Repository(folder).commit(edits, "bob", "Change", all_types())
    assert (git(folder, "rev-parse", "HEAD"), git(folder, "status", "--porcelain")) == (head, "")
