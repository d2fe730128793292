"""An unreadable file is not taken for a missing one, whatever this Python's `pathlib` does."""

import resource
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from reconciler.adapters.linux.atomic_file import is_there, json_files
from reconciler.adapters.linux.disks import LinuxDisks
from reconciler.adapters.linux.local_state import FileLocalState


@contextmanager
def no_descriptors() -> Iterator[None]:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_json_files_are_listed_in_order(tmp_path: Path) -> None:
    for name in ("b.json", "a.json", "c.txt"):
        (tmp_path / name).touch()
    assert json_files(tmp_path) == [tmp_path / "a.json", tmp_path / "b.json"]
    assert json_files(tmp_path / "none") == []


def test_started_groups_and_claims_are_unknown_without_descriptors(tmp_path: Path) -> None:
    state = FileLocalState(tmp_path, tmp_path)
    state.save_started("web", {"epoch": 3, "resources": {}})
    with no_descriptors():
        with pytest.raises(OSError, match="Too many open files"):
            state.started_groups()
        with pytest.raises(OSError, match="Too many open files"):
            LinuxDisks(tmp_path).claims()
    assert list(state.started_groups()) == ["web"]


def test_a_file_that_cannot_be_looked_at_is_not_absent(tmp_path: Path) -> None:
    loop = tmp_path / "dropped-epochs.json"
    assert not is_there(loop)
    loop.symlink_to(loop)
    with pytest.raises(OSError, match="symbolic links"):
        is_there(loop)
    with pytest.raises(OSError, match="symbolic links"):
        FileLocalState(tmp_path, tmp_path).dropped_epochs()
