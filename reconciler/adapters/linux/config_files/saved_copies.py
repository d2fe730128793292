"""Marks the saved copies that an operator has to review, and prunes the others."""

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
    """Record modes, owners and what was absent, so that such changes can be redone."""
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
