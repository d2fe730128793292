"""Defines the interface of a sync source, and reads the specs in a directory."""

import hashlib
import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Protocol

from reconciler.decide.records.sync import Commit, SyncState
from specs.errors import SpecError, SpecProblem
from specs.loading.load import Source, SpecSet, TypeCatalogue, load, read_sources
from specs.loading.sources import read_beside


class Stalled(Exception):
    """Raised if the spec files cannot be synced at the moment. `problems` lists the reasons."""

    def __init__(self, state: SyncState, *problems: str, next_command: str = "") -> None:
        super().__init__(*problems)
        self.state, self.problems, self.next_command = state, problems, next_command


@dataclass(frozen=True)
class Reading:
    """A snapshot of the spec files and their scripts, by path in the folder.

    `specs` is None if there are `errors`. `uncommitted` lists the paths that were added, changed or
    deleted without a commit.
    """

    files: Mapping[str, bytes]
    specs: SpecSet | None = field(default=None, compare=False)
    errors: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()  # warnings of files that look like specs
    commit: Commit | None = None
    uncommitted: frozenset[str] = frozenset()

    @property
    def unended(self) -> frozenset[str]:
        """Return the files that are empty, or whose last line has no line end."""
        ends = (b"\n", b"\r", "\n".encode("utf-16-le"))
        return frozenset(name for name, data in self.files.items() if not data.endswith(ends))

    @property
    def digest(self) -> str:
        whole = hashlib.sha256()
        for name, data in sorted(self.files.items()):
            whole.update(os.fsencode(name) + b"\0" + hashlib.sha256(data).digest())
        return whole.hexdigest()


class Origin(Protocol):
    """A sync source: a folder or git branch. Sources with the same `name` have the same files."""

    name: str

    async def read(self) -> Reading:
        """Return a consistent snapshot of the files. Raises `Stalled`."""
        ...

    async def descends(self, commit: Commit, ancestor: Commit) -> bool: ...

    async def watch(self, changed: Callable[[], None]) -> None:
        """Call `changed` whenever the files may have changed, for as long as they can be watched.

        The syncer also polls at intervals.
        """
        ...


class SpecReader:
    """Reads the specs below a directory, and parses them only when a file has changed."""

    def __init__(self, directory: Path, types: TypeCatalogue) -> None:
        self._directory, self._types = directory, types
        self._last = Reading({})
        self._scripts: set[tuple[str, str]] = set()  # (spec file, path that it names)

    def read(self) -> Reading:
        warnings: list[SpecProblem] = []
        try:
            found = read_sources([str(self._directory)], None, warnings)
        except SpecError as error:
            return Reading({}, errors=self._texts(error.problems))
        sources = [replace(one, name=self._relative(one.name)) for one in found]
        files = {source.name: source.text for source in sources}
        for spec, path in tuple(self._scripts):
            with suppress(ValueError):
                self._script(files, spec, path)
        if files != self._last.files:
            self._last = self._parse(sources)
        return replace(self._last, left_out=self._texts(warnings))

    def _texts(self, problems: Iterable[SpecProblem]) -> tuple[str, ...]:
        return tuple(str(replace(one, file=self._relative(one.file))) for one in problems)

    def _relative(self, name: str) -> str:
        return os.path.relpath(name, self._directory)

    def _script(self, files: dict[str, bytes], spec: str, path: str) -> bytes:
        self._scripts.add((spec, path))
        data = read_beside(self._directory / spec, path)
        if data.startswith(b"version https://git-lfs.github.com/spec/"):
            raise ValueError(f"{path} is a Git LFS pointer; commit the file itself")
        return files.setdefault(script_path(spec, path), data)

    def _parse(self, sources: list[Source]) -> Reading:
        files = {source.name: source.text for source in sources}
        self._scripts.clear()

        def recording(source: Source) -> Source:
            return replace(source, read=lambda path: self._script(files, source.name, path))

        try:
            return Reading(files, load([recording(one) for one in sources], self._types))
        except SpecError as error:
            return Reading(files, errors=tuple(map(str, error.problems)))


def script_path(spec: str, path: str) -> str:
    """Return the path, relative to the synced folder, of a script that a spec file refers to."""
    return str(Path(spec).parent / path)
