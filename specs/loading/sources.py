"""Reads spec texts from files, directories and standard input, with size limits.

Used by `clusterctl` through `specs.loading.load`.
"""

import os
import re
import stat
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import BinaryIO

from specs.errors import Severity, SpecErrors, SpecProblem
from specs.script import MAX_SCRIPT_BYTES, ReadFile

MAX_FILE_BYTES = 8 * 2**20
STDIN_NAME = "<stdin>"
_YAML = re.compile(r"\.ya?ml$", re.IGNORECASE)
_MAYBE = re.compile(r"\.(json|ya?ml\.txt|json\.txt)$", re.IGNORECASE)
"""Files of other tools have such names, too, so only those that name our API are read. Some editors
on Windows append .txt to every name."""

_NO_SPEC = re.compile(r"([~#]|\.(bak|orig|rej|old|sw.|tmp|md|rst|adoc|sh|py))$|^README", re.I)
"""Backups, manuals and scripts may quote specs. Nobody expects them to be applied."""

_OURS = b"clusterctl/v"
_GLANCE_BYTES = 64 * 1024


@dataclass(frozen=True, slots=True)
class Source:
    """The text of one spec file, and the name under which its problems are reported.

    `read` returns the content of a file that the text refers to. `stored` means that the text was
    applied earlier, possibly by an older version, and must be parsed by the rules of that time.
    """

    name: str
    text: bytes
    read: ReadFile | None = field(default=None, repr=False, compare=False)
    stored: bool = False


def read_sources(
    paths: Sequence[str], stdin: BinaryIO | None, warnings: list[SpecProblem] | None = None
) -> list[Source]:
    """Read files, directories (YAML files and our JSON below them, sorted) and `-` for standard
    input. Files that look like specs but are left out are added to `warnings`.

    Raises `SpecErrors` with every path that cannot be read, is larger than 8 MiB or has no file.
    """
    sources: list[Source] = []
    problems: list[SpecProblem] = []
    seen: set[str] = set()
    for given in paths:
        try:
            for name in _expanded(given, [] if warnings is None else warnings):
                # The same file given twice, or inside a directory that is given too, is one file.
                identity = name if name == "-" else os.path.realpath(name)
                if identity not in seen:
                    seen.add(identity)
                    sources.append(_read(name, stdin))
        except OSError as error:
            name = str(error.filename or given)
            reason = (error.strerror or str(error)).lower()
            problems.append(SpecProblem(name, 0, 0, "", f"cannot be read: {reason}", "E0001"))
        except SpecErrors as error:
            problems.extend(error.problems)
        except ValueError:
            problems.append(SpecProblem(repr(given), 0, 0, "", "is not a file name", "E0001"))
    if problems:
        raise SpecErrors(*problems)
    return sources


def _expanded(given: str, warnings: list[SpecProblem]) -> Iterator[str]:
    if given == "-" or not Path(given).is_dir():
        yield given
        return
    found, seen = False, {os.path.realpath(given)}
    for directory, below, files in os.walk(given, onerror=_raise, followlinks=True):
        # Hidden directories belong to tools (.git), not to the set.
        below[:] = sorted(name for name in below if not name.startswith("."))
        below[:] = [name for name in below if _is_new(Path(directory, name), seen)]
        for path in (Path(directory, name) for name in sorted(files) if not name.startswith(".")):
            if _is_spec(path):
                found = True
                yield str(path)
            elif why := _why_left_out(path):
                warnings.append(SpecProblem(str(path), 0, 0, "", why, "W0001", Severity.WARNING))
    if not found:
        message = "no *.yaml or *.yml file in this directory"
        raise SpecErrors(SpecProblem(given, 0, 0, "", message, "E0009"))


def _is_new(directory: Path, seen: set[str]) -> bool:
    """Return whether the directory has not been visited yet.

    Symbolic links may lead to the same directory twice, or form a cycle.
    """
    real = os.path.realpath(directory)
    is_new = real not in seen
    seen.add(real)
    return is_new


def _is_spec(path: Path) -> bool:
    """Return whether the file is a spec file.

    Raises `OSError` for a broken link to a spec file, because skipping the file could cause its
    objects to be removed from the cluster.
    """
    if _YAML.search(path.name):
        return stat.S_ISREG(path.stat().st_mode)
    return bool(_MAYBE.search(path.name)) and _names_our_api(path, MAX_FILE_BYTES + 1)


def _names_our_api(path: Path, within: int) -> bool:
    if not stat.S_ISREG(path.stat().st_mode):
        return False
    with path.open("rb") as file:
        # Also in UTF-16, and in JSON that writes a backslash before each slash.
        return _OURS in file.read(within).translate(None, b"\0\\")


def _why_left_out(path: Path) -> str:
    """Return why a file that a user might expect to be loaded is skipped, or "" for other files."""
    try:
        if _NO_SPEC.search(path.name) or not _names_our_api(path, _GLANCE_BYTES):
            return ""
    except OSError as error:
        return f"left out: {(error.strerror or str(error)).lower()}"
    return "this file looks like a spec, but was skipped: rename it to end with .yaml"


def _raise(error: OSError) -> None:
    raise error


def _read(name: str, stdin: BinaryIO | None) -> Source:
    if name == "-":
        if stdin is None:
            raise SpecErrors(
                SpecProblem(
                    "-", 0, 0, "", "standard input is not available for this command", "E0001"
                )
            )
        source = Source(STDIN_NAME, stdin.read(MAX_FILE_BYTES + 1))
    else:
        with Path(name).open("rb") as file:
            text = file.read(MAX_FILE_BYTES + 1)
        source = Source(name, text, lambda path: read_beside(Path(name), path))
    if len(source.text) > MAX_FILE_BYTES:
        message = f"larger than {MAX_FILE_BYTES // 2**20} MiB"
        raise SpecErrors(SpecProblem(source.name, 0, 0, "", message, "E0002"))
    return source


def read_beside(source: Path, path: str) -> bytes:
    """Read a file that a spec refers to, from below the directory of `source`.

    At most one byte more than the size limit for scripts is read. Raises ValueError if the file is
    missing, outside that directory, not a regular file, or unreadable.
    """
    pure = PurePosixPath(path)
    if pure.is_absolute() or ".." in pure.parts or "\0" in path:
        raise ValueError(f"{path[:60]!r} must be relative to {source.name} and below its directory")
    directory = Path(os.path.realpath(source.parent))
    real = Path(os.path.realpath(directory / pure))
    if not real.is_relative_to(directory):
        raise ValueError(f"{path!r} points outside the directory of {source.name}")
    try:
        # A pipe without a writer must not hang the command.
        handle = os.open(real, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        with os.fdopen(handle, "rb") as file:
            if not stat.S_ISREG(os.fstat(handle).st_mode):
                raise ValueError(f"{path!r} is not a file")
            return file.read(MAX_SCRIPT_BYTES + 1)
    except OSError as error:
        reason = (error.strerror or str(error)).lower()
        raise ValueError(f"{path!r} cannot be read: {reason}") from None
