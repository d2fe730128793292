"""Checkouts and remotes of a real git, and what goes wrong with them."""

import asyncio
import base64
import os
import select
import signal
import socket
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from clusterctl.sync import git as product
from clusterctl.sync.branch import checked_url
from tests.support.cli.fixtures import KEYS
from tests.support.monitors.watch import document
from tests.support.sync.fixtures import Site, commit, git, group, needs_git

pytestmark = needs_git


def test_a_revision_has_commit_author_and_a_dirty_mark(site: Site) -> None:
    first = commit(site.folder, "Open the shop")
    site.save("notes.txt", "no spec")
    site.sync()
    assert (site.last.commit, site.last.dirty) == (first, False)
    assert (site.last.author, site.last.message) == ("Alice <alice@example.com>", "Open the shop")
    site.save("more.yaml", group("more"))
    site.sync()
    assert (site.last.commit, site.last.dirty) == (first, True)


@pytest.mark.long
def test_nothing_is_read_in_the_middle_of_a_rebase_or_under_a_lock(site: Site) -> None:
    for seconds in (1, 2, 3):
        site.save("shop.yaml", group("shop", seconds))
        commit(site.folder)
    site.sync()
    git(site.folder, "rebase", "--exec", "false", "HEAD~2", check=False)
    assert "a git rebase is in progress" in site.sync("--yes").out
    git(site.folder, "rebase", "--abort")
    site.save(".git/index.lock", "")
    site.save("more.yaml", group("more"))
    assert "index.lock" in site.sync("--yes").out
    assert site.last.revision == 1


def test_a_branch_is_followed_forward_and_back_only_with_a_yes(site: Site) -> None:
    top = site.folder.parent
    remote = ("--git", str(top), "--branch", "main", "--path", "site")
    first = commit(top)
    assert site.sync(*remote).code == 0
    site.save("shop.yaml", group("shop", 7))
    second = commit(top)
    site.save("shop.yaml", "not committed: [")
    assert (site.sync(*remote).code, site.last.commit) == (0, second)
    git(top, "reset", "--hard", first)
    assert "force-pushed" in site.sync(*remote).out
    assert site.last.commit == second
    assert (site.sync(*remote, "--yes").code, site.last.commit) == (0, first)


@pytest.mark.long
def test_commits_without_specs_or_with_links_to_outside_are_refused(site: Site) -> None:
    remote = ("--git", str(site.folder), "--yes")
    commit(site.folder)
    site.sync(*remote)
    assert "couldn't find remote ref" in site.sync(*remote, "--branch", "mian").out
    assert "no directory prod" in site.sync(*remote, "--path", "prod").out
    (site.folder / "link.yaml").symlink_to(site.cluster.file("outside.yaml", group("outside")))
    commit(site.folder)
    assert "points outside the repository" in site.sync(*remote).out
    git(site.folder, "rm", "-r", ".")
    commit(site.folder)
    assert (site.sync(*remote).code, site.last.revision) == (2, 1)


@pytest.mark.long
def test_credentials_that_expire_are_shown_and_change_nothing(site: Site) -> None:
    valid = ["alice:first"]

    class Guarded(SimpleHTTPRequestHandler):
        def do_GET(self) -> None:
            given = self.headers.get("Authorization", "").removeprefix("Basic ")
            if base64.b64decode(given).decode() in valid:
                super().do_GET()
                return
            self.send_response(401)
            self.send_header("WWW-Authenticate", 'Basic realm="git"')
            self.end_headers()

    commit(site.folder)
    git(site.folder, "update-server-info")
    with HTTPServer(("127.0.0.1", 0), partial(Guarded, directory=site.folder)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        host = f"127.0.0.1:{server.server_port}"
        stored = site.cluster.file("credentials", f"http://alice:first@{host}\n")
        config = site.cluster.file("config", f"[credential]\nhelper = store --file {stored}\n")
        site.cluster.monkeypatch.setenv("GIT_CONFIG_GLOBAL", config)
        site.cluster.monkeypatch.setenv("no_proxy", "127.0.0.1")
        remote = ("--git", f"http://{host}/.git")
        try:
            assert site.sync(*remote).code == 0
            valid[0] = "alice:second"
            assert site.sync(*remote).code == 6
            assert "Authentication failed" in site.warnings()[0]
            site.cluster.file("credentials", f"http://alice:second@{host}\n")
            assert (site.sync(*remote).code, site.warnings(), site.last.revision) == (0, [], 1)
        finally:
            server.shutdown()


@pytest.mark.long
def test_a_fetch_that_hangs_ends_by_ctrl_c_and_by_its_time_out(site: Site) -> None:
    with socket.create_server(("127.0.0.1", 0)) as mute:
        remote = ("--git", f"git://127.0.0.1:{mute.getsockname()[1]}/conf")
        site.cluster.interrupt_when = lambda: bool(select.select([mute], [], [], 0)[0])
        ended = site.cluster.run_until_interrupted("sync", *remote)
        assert (ended.code, site.cluster.records(KEYS.sync)) == (130, {})
        assert ended.err.endswith("next: clusterctl sync status\n")
        with mute.accept()[0] as connection, connection.makefile("rb") as sent:
            assert b"git-upload-pack" in sent.read()  # which ends only once git is gone
        site.cluster.monkeypatch.setattr("clusterctl.sync.git.TIMEOUT_S", 2.0)
        assert "took longer than 2 s" in site.sync(*remote).out


async def test_a_git_that_ignores_sigterm_is_killed_after_a_cancellation(tmp_path, monkeypatch):
    monkeypatch.setattr(product, "_END_S", 0.05)
    started, start = asyncio.Queue(), asyncio.create_subprocess_exec

    async def stubborn(*argv, **options):
        process = await start("sh", "-c", "trap '' TERM; echo; exec sleep 60", **options)
        await process.stdout.readline()
        started.put_nowait(process)
        return process

    monkeypatch.setattr(asyncio, "create_subprocess_exec", stubborn)
    task = asyncio.create_task(product.git(tmp_path, "fetch"))
    process = await started.get()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert await process.wait() == -signal.SIGKILL


def test_addresses_without_protection_are_refused() -> None:
    assert checked_url("git@example.invalid:ops.git") == "git@example.invalid:ops.git"
    with pytest.raises(ValueError, match="https"):
        checked_url("git://example.invalid/ops.git")


def test_a_submodule_must_be_checked_out_and_its_edits_are_dirty(site: Site) -> None:
    other = Path(site.cluster.file("other/more.yaml", group("more"))).parent
    commit(other)
    commit(site.folder)
    git(site.folder, "-c", "protocol.file.allow=always", "submodule", "add", str(other), "sub")
    commit(site.folder)
    site.save("sub/notes.txt", "no spec")
    assert (site.sync().code, site.last.dirty) == (0, False)
    site.save("sub/more.yaml", group("more", 2))
    assert (site.sync().code, site.last.revision, site.last.dirty) == (0, 2, True)
    site.save("sub/more.yaml", group("more", 3))
    commit(site.folder / "sub")
    assert (site.sync().code, site.last.revision, site.last.dirty) == (0, 3, True)
    git(site.folder, "submodule", "deinit", "--force", "sub")
    assert "submodule sub is not checked out" in site.sync("--yes").out
    assert site.last.revision == 3


def test_sha_256_and_a_ban_on_bare_repositories(site: Site) -> None:
    git(site.folder, "init", "--object-format=sha256")
    first = commit(site.folder)
    config = site.cluster.file("config", "[safe]\nbareRepository = explicit\n")
    site.cluster.monkeypatch.setenv("GIT_CONFIG_GLOBAL", config)
    assert (site.sync("--git", str(site.folder)).code, site.last.commit) == (0, first)


@pytest.mark.skipif(os.geteuid() != 0, reason="giving files away needs root")
def test_a_checkout_of_another_user_shows_the_remedy(site: Site) -> None:
    commit(site.folder)
    os.chown(site.folder, 12345, 12345)
    site.cluster.monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    site.cluster.monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    assert f"--add safe.directory {site.folder}" in " ".join(site.sync().out.split())


def test_a_pointer_of_lfs_is_not_taken_for_a_script(site: Site) -> None:
    site.save("job.sh", "version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 1\n")
    spec = {"group": "shop", "type": "script", "start": {"file": "job.sh"}}
    site.save("job.yaml", document("Resource", "job", spec))
    assert "Git LFS" in site.sync().out
