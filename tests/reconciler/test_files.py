"""A file is replaced as a whole or not at all, whatever happens in the middle."""

import os
from pathlib import Path

import pytest

from reconciler.files import replace_file


@pytest.mark.parametrize("durable", [False, True])
def test_the_new_content_is_there_with_its_mode_and_nothing_else(
    tmp_path: Path, durable: bool
) -> None:
    path = tmp_path / "state.json"
    path.write_text("old")
    mask = os.umask(0o777)
    try:
        replace_file(path, "new", mode=0o640, durable=durable)
    finally:
        os.umask(mask)
    assert (path.read_text(), path.stat().st_mode & 0o777) == ("new", 0o640)
    assert list(tmp_path.iterdir()) == [path]


def test_what_fails_leaves_the_old_content_and_no_half_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "secret"
    path.write_text("old")

    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match="No space"):
        replace_file(path, b"new", durable=True)
    assert path.read_text() == "old"
    assert list(tmp_path.iterdir()) == [path]


def test_a_name_without_a_directory_is_one_of_here(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    replace_file("here", "x", durable=True)
    assert (tmp_path / "here").read_text() == "x"
