"""Real folders and repositories, and syncers on a store in memory."""

import json
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from clusterctl.client.connection import Connection
from clusterctl.client.settings import Settings
from clusterctl.sync.folder import Folder
from clusterctl.sync.plan import Policy
from clusterctl.sync.syncer import SyncLoop
from reconciler.spec_revisions import Revision
from tests.support.cli.fixtures import KEYS, FakeCluster, Result, SteadyClock
from tests.support.memory_store import MemoryStore
from tests.support.memory_store.faults import Faults

needs_git = pytest.mark.skipif(shutil.which("git") is None, reason="git is not installed")


def group(name: str, seconds: int = 100) -> str:
    """Return a group with one program."""
    return (
        f"apiVersion: clusterctl/v1\nkind: Group\nmetadata: {{name: {name}}}\nspec: {{}}\n---\n"
        f"apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {{name: {name}-app}}\nspec:\n"
        f"  group: {name}\n  type: application\n  command:\n    - serve\n    - for-{seconds}s\n"
    )


def git(folder: Path, *arguments: str, check: bool = True) -> str:
    who = ("-c", "user.name=Alice", "-c", "user.email=alice@example.com")
    command = ("git", *who, "-c", "commit.gpgsign=false", "-C", str(folder), *arguments)
    return subprocess.run(command, capture_output=True, text=True, check=check).stdout.strip()


def commit(folder: Path, subject: str = "Change") -> str:
    if not (folder / ".git").exists():
        git(folder, "init", "--initial-branch=main")
    git(folder, "add", "--all")
    git(folder, "commit", "--allow-empty", "-m", subject)
    return git(folder, "rev-parse", "HEAD")


@dataclass
class Site:
    """A cluster, and a folder with its specs and the group `shop`."""

    cluster: FakeCluster
    folder: Path

    def save(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text)

    def sync(self, *options: str) -> Result:
        where = () if "--git" in options else (str(self.folder), "--settle", "0")
        return self.cluster.run("sync", *where, "--once", *options)

    @property
    def last(self) -> Revision:
        return Revision.from_bytes(list(self.cluster.records(KEYS.revisions).values())[-1])

    def warnings(self, subject: str = "sync") -> list[str]:
        found = json.loads(self.cluster.run("status", "-o", "json").out)["attention"]
        return [one["text"] for one in found if one["object"] == subject]

    def connection(self, faults: Faults | None = None) -> Connection:
        store = MemoryStore(self.cluster.state, faults=faults)
        return Connection(store, KEYS, Settings("demo", (), None, 10.0), SteadyClock())

    def syncer(
        self, folder: Path | Folder | None = None, faults: Faults | None = None, **policy: Any
    ) -> SyncLoop:
        types = self.cluster.catalogue
        if not isinstance(folder, Folder):
            folder = Folder(folder or self.folder, types, SteadyClock(), 0.0)
        return SyncLoop(self.connection(faults), folder, Policy(**policy), types, lambda _: None)
