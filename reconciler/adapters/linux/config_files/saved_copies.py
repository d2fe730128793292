"""Manages copies of replaced files: marks those that need an operator's review, prunes others."""

import shutil
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from reconciler.config_sync.manifest import Conflicts, Selection
from reconciler.files import replace_file

KEPT_COPIES = 10
MARKER, BEFORE = "CONFLICTS", "BEFORE"


def mark(directory: Path, paths: Sequence[str]) -> None:
    directory.mkdir(0o700, parents=True, exist_ok=True)
    replace_file(directory / MARKER, "".join(f"{path}\n" for path in paths), durable=True)


def describe(directory: Path, lines: Sequence[str]) -> None:
    """Write a note beside the saved copies that describes the files before their replacement.

    It lists modes, owners and absent files, so that an operator can redo such local changes.
    """
    replace_file(directory / BEFORE, "".join(f"{line}\n" for line in lines), durable=True)


def prune(copies: Path) -> None:
    unmarked = sorted(one for one in copies.iterdir() if not (one / MARKER).exists())
    for old in unmarked[:-KEPT_COPIES]:
        shutil.rmtree(old, ignore_errors=True)


def unresolved(copies: Path, selections: tuple[Selection, ...]) -> Conflicts:
    """Return the unresolved conflicts, including those under the resource's earlier names."""
    found = {}
    for marker in sorted(copies.parent.glob(f"*/*/{MARKER}")):
        with suppress(FileNotFoundError):  # resolved in the meantime
            paths = tuple(marker.read_text(errors="replace").splitlines())
            selected = (one.path == p or one.covers(p) for one in selections for p in paths)
            if marker.is_relative_to(copies) or any(selected):
                found[str(marker.parent)] = paths
    return Conflicts(found, (str(copies),))
