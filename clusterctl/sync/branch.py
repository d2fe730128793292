"""Reads the newest commit of a branch, from a remote or a repository on this machine."""

import asyncio
import os
import shlex
import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from clusterctl.sync.git import SUBMODULE, GitError, commit_of, descends, git, without_credentials
from clusterctl.sync.origin import Reading, SpecReader, Stalled
from reconciler.decide.records.sync import Commit, SyncState
from specs.loading.load import TypeCatalogue

_FETCHED = "refs/fetched"
_HASHES = {40: "sha1", 64: "sha256"}
_LINK = "120000"


def checked_url(url: str) -> str:
    """Validate a repository URL, and return it in a form that works from any working directory.

    Raises `ValueError`.
    """
    if ":" not in url.partition("/")[0]:
        return str(Path(url).absolute())
    parts = urlsplit(url)
    if parts.password is not None:
        raise ValueError(
            "every user of this machine can see a password in the repository URL; use a "
            "credential helper of git, or an SSH key"
        )
    local = parts.hostname in ("localhost", "127.0.0.1", "::1")
    if parts.scheme in ("http", "git", "ftp") and parts.netloc and not local:
        raise ValueError(
            f"data can be altered in transit over {parts.scheme}://; use https:// or SSH"
        )
    return url


class Branch:
    """A sync source that reads the directory `path` of a git branch.

    Without `branch`, the repository's default branch is used. `scratch` is a private directory for
    the local copy of the repository.
    """

    def __init__(
        self, url: str, branch: str | None, path: Path, types: TypeCatalogue, scratch: Path
    ) -> None:
        self._url, self._path = url, path
        self._ref = f"refs/heads/{branch}" if branch else "HEAD"
        self._copy, self._tree = scratch / "git", scratch.resolve() / "tree"
        self._reader = SpecReader(self._tree / path, types)
        self._last: Reading | None = None
        self._hash = ""
        self.name = f"{without_credentials(url)}#{branch or 'HEAD'}"
        self.name += f":{path}" if path.parts else ""

    async def read(self) -> Reading:
        look = f"git ls-remote {shlex.quote(without_credentials(self._url))}"
        try:
            commit = await self._fetch()
            if self._last is None or self._last.commit != commit:
                look = f"df {self._copy.parent}"
                self._last = replace(await self._check_out(), commit=commit)
        except (GitError, OSError) as error:
            raise Stalled(SyncState.UNREADABLE, str(error), next_command=look) from None
        return self._last

    async def _fetch(self) -> Commit | None:
        # Each time, because whatever tidies the temporary directory may have removed parts.
        self._copy.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not self._hash:
            # A copy must use the hash function of its origin.
            listed = (await git(self._copy, "ls-remote", "--", self._url, self._ref)).split()
            self._hash = _HASHES.get(len(listed[0]), "") if listed else ""
            shutil.rmtree(self._copy)
            self._copy.mkdir(mode=0o700)
        # Not bare, because `safe.bareRepository` may forbid that. Nothing is checked out into it.
        hashed = f"--object-format={self._hash or 'sha1'}"
        await git(self._copy, "init", "--quiet", "--template=", hashed)
        options = ("--quiet", "--no-tags", "--update-shallow")
        await git(self._copy, "fetch", *options, "--", self._url, f"+{self._ref}:{_FETCHED}")
        return await commit_of(self._copy, _FETCHED)

    async def _check_out(self) -> Reading:
        if self._tree.exists():
            shutil.rmtree(self._tree)
        self._tree.mkdir()
        await git(self._copy, "read-tree", _FETCHED)
        await git(self._copy, f"--work-tree={self._tree}", "checkout-index", "--all")
        entries = (await git(self._copy, "ls-files", "--stage", "-z")).split("\0")[:-1]
        if errors := tuple(filter(None, map(self._outside_of_commit, entries))):
            return Reading({}, errors=errors)
        if not (self._tree / self._path).is_dir():
            return Reading({}, errors=(f"the commit has no directory {self._path}",))
        reading = await asyncio.to_thread(self._reader.read)
        # A link may lead to another directory of the repository, and a link there out of it.
        errors = tuple(filter(None, (self._leads_out(self._path / n) for n in reading.files)))
        return Reading({}, errors=errors) if errors else reading

    def _outside_of_commit(self, entry: str) -> str:
        """Return why an entry in git's index refers to files outside the commit, or ""."""
        name = Path(entry.partition("\t")[2])
        if not (name.is_relative_to(self._path) or self._path.is_relative_to(name)):
            return ""
        if entry.startswith(SUBMODULE):
            return f"{name} is a submodule, which is not fetched; follow a checkout instead"
        return self._leads_out(name) if entry.startswith(_LINK) else ""

    def _leads_out(self, name: Path) -> str:
        inside = Path(os.path.realpath(self._tree / name)).is_relative_to(self._tree)
        return "" if inside else f"{name} is a link that points outside the repository"

    async def descends(self, commit: Commit, ancestor: Commit) -> bool:
        return await descends(self._copy, commit, ancestor)

    async def watch(self, changed: Callable[[], None]) -> None:
        """Do nothing: a git branch cannot be watched for changes, so it is only polled."""
