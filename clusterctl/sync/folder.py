"""Reads a consistent snapshot of a folder that people and programs write to."""

import asyncio
import os
import shlex
import socket
from collections.abc import Callable
from contextlib import aclosing, suppress
from dataclasses import replace
from pathlib import Path

from clusterctl.sync.git import SUBMODULE, GitError, commit_of, descends, git
from clusterctl.sync.origin import Reading, SpecReader, Stalled
from clusterctl.sync.writers import being_written
from reconciler.decide.records.sync import Commit, SyncState
from reconciler.ports.clock import Clock
from specs.loading.load import TypeCatalogue

SETTLE_TRIES = 10
REMOVAL_SETTLES = 5
"""Settle periods to wait after an object vanishes, since it may be moving to another file."""

READ_TIMEOUT_S = 120.0
FULL_BELOW_BYTES = 64 * 1024
WATCH_AGAIN_S = 5.0
GIT_AT_WORK = {
    "rebase-merge": "a git rebase is in progress",
    "rebase-apply": "a git rebase is in progress",
    "MERGE_HEAD": "a git merge is in progress",
    "CHERRY_PICK_HEAD": "a git cherry-pick is in progress",
    "REVERT_HEAD": "a git revert is in progress",
    "sequencer": "a series of commits is being picked or reverted",
    "BISECT_LOG": "a git bisect is in progress",
    "index.lock": "git is writing, or has left its index.lock behind",
}
"""Files in git's directory that indicate an unfinished operation, such as a merge."""

_Look = tuple[Reading, tuple[int, ...]]
"""The files, and when each was last changed."""


class Folder:
    """A sync source that reads a local directory, which may be inside a git checkout."""

    def __init__(self, path: Path, types: TypeCatalogue, clock: Clock, settle_s: float) -> None:
        self._path, self._clock, self._settle_s = path.absolute(), clock, settle_s
        self._quoted = shlex.quote(str(self._path))
        self._reader = SpecReader(self._path, types)
        self._settled: _Look | None = None
        self._objects: frozenset[object] = frozenset()
        self.name = f"{socket.gethostname()}:{self._path}"

    async def read(self) -> Reading:
        """Return the files once two scans, one settle period apart, give the same result."""
        before: _Look | Stalled | None = self._settled
        for _ in range(SETTLE_TRIES):
            wait_s = self._settle_s
            try:
                look = await self._look()
            except Stalled as stalled:
                if isinstance(before, Stalled):
                    raise
                before = stalled
            else:
                reading = look[0]
                objects = frozenset(reading.specs.objects) if reading.specs else self._objects
                if look == before:
                    self._settled, self._objects = look, objects
                    return reading
                if reading.uncommitted and self._objects - objects:
                    wait_s *= REMOVAL_SETTLES
                before = look
            await self._clock.sleep(wait_s)
        raise Stalled(
            SyncState.WAITING, "the files keep changing", next_command=f"ls -ltR {self._quoted}"
        )

    async def _look(self) -> _Look:
        try:
            async with asyncio.timeout(READ_TIMEOUT_S):
                reading, times = await asyncio.to_thread(self._read_files)
                reading = await self._with_commit(reading)
            if reading.uncommitted:
                self._refuse_full_disk()
        except GitError as error:
            look = f"git -C {self._quoted} status"
            raise Stalled(SyncState.UNREADABLE, str(error), next_command=look) from None
        except OSError as error:
            text = (
                f"{error.filename or self._path}: {error.strerror or 'reading the files timed out'}"
            )
            look = f"ls -l {self._quoted}"
            raise Stalled(SyncState.UNREADABLE, text, next_command=look) from None
        return reading, times

    def _read_files(self) -> _Look:
        self._path.stat()
        reading = self._reader.read()
        # A JSON file is known as a spec by its content, which its writer may just have emptied.
        dropped = self._settled[0].files.keys() - reading.files.keys() if self._settled else ()
        names = [*reading.files, *(name for name in dropped if (self._path / name).is_file())]
        if name := next(being_written(self._path, names), None):
            look = f"fuser -v {shlex.quote(str(self._path / name))}"
            raise Stalled(SyncState.WAITING, f"{name} is open for writing", next_command=look)
        return reading, tuple((self._path / name).stat().st_ctime_ns for name in reading.files)

    def _refuse_full_disk(self) -> None:
        disk = os.statvfs(self._path)
        no_blocks = disk.f_blocks and disk.f_bavail * disk.f_frsize < FULL_BELOW_BYTES
        if (no_blocks or (disk.f_files and not disk.f_favail)) and not disk.f_flag & os.ST_RDONLY:
            text = "the disk is full, so files may be truncated"
            look = f"df {self._quoted}; make room, and save the files again"
            raise Stalled(SyncState.UNREADABLE, text, next_command=look)

    async def _with_commit(self, reading: Reading) -> Reading:
        real = self._path.resolve()
        top = next((place for place in (real, *real.parents) if (place / ".git").exists()), None)
        if top is None:
            return replace(reading, uncommitted=frozenset(reading.files))
        directory = top / (await git(top, "rev-parse", "--git-dir")).rstrip("\n")
        for name, text in GIT_AT_WORK.items():
            if (directory / name).exists():
                raise Stalled(SyncState.WAITING, text, next_command=f"git -C {self._quoted} status")
        changed = await _uncommitted(top, real, frozenset(reading.files))
        commit = await commit_of(real, "HEAD")
        commit = commit and commit.model_copy(update={"dirty": bool(changed)})
        return replace(reading, commit=commit, uncommitted=changed)

    async def descends(self, commit: Commit, ancestor: Commit) -> bool:
        return await descends(self._path, commit, ancestor)

    async def watch(self, changed: Callable[[], None]) -> None:
        from watchfiles import awatch

        while True:
            # The folder may be missing, or the kernel out of watches. The interval still works.
            with suppress(OSError, RuntimeError, ExceptionGroup):
                inode = self._path.stat().st_ino
                batches = awatch(self._path, watch_filter=None, yield_on_timeout=True)
                async with aclosing(batches):
                    async for batch in batches:
                        if batch:
                            changed()
                        if self._path.stat().st_ino != inode:
                            break
            await self._clock.sleep(WATCH_AGAIN_S)


async def _uncommitted(top: Path, folder: Path, files: frozenset[str]) -> frozenset[str]:
    """Return the files below `folder` that differ from the commit of the checkout `top`.

    Raises `Stalled` for a submodule that is not checked out, whose specs would seem deleted.
    """
    prefix = f"{folder.relative_to(top)}/"
    below = ("--", f":(literal){folder.relative_to(top)}")
    options = ("--porcelain", "-z", "--no-renames", "--untracked-files=all", "--ignored")
    entries = (await git(top, "status", *options, "--ignore-submodules=dirty", *below)).split("\0")
    marks = {entry[3:].removeprefix(prefix).rstrip("/"): entry[:2] for entry in entries[:-1]}
    changed = {name for name, mark in marks.items() if name in files or "D" in mark}
    # A whole directory is listed if it is another repository, or a submodule at another commit.
    changed |= {name for name in files if any(str(up) in marks for up in Path(name).parents)}
    for entry in (await git(top, "ls-files", "--stage", "-z", *below)).split("\0"):
        if not entry.startswith(SUBMODULE):
            continue
        module = top / entry.partition("\t")[2]
        name = module.relative_to(folder)
        inside = frozenset(n.removeprefix(f"{name}/") for n in files if n.startswith(f"{name}/"))
        if not (module / ".git").exists():
            fetch = f"git -C {shlex.quote(str(top))} submodule update --init --recursive"
            text = f"the submodule {module.name} is not checked out"
            raise Stalled(SyncState.UNREADABLE, text, next_command=fetch)
        changed |= {str(name / one) for one in await _uncommitted(module, module, inside)}
    return frozenset(changed)
