"""What a holder writes is read once, in order, and with the time at which it was written."""

import itertools
import random
from pathlib import Path
from types import SimpleNamespace

import pytest

from reconciler.diagnostics.__main__ import newest_that_fit
from reconciler.diagnostics.log_file import LogFile
from reconciler.runner import output
from reconciler.runner.output import OutputLog


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(output, "time", SimpleNamespace(time=itertools.count(1).__next__))
    return tmp_path / "output.log"


def test_a_line_has_the_time_of_its_beginning(path: Path) -> None:
    log = OutputLog(str(path), 1000)
    for piece in (b"one\ntw", b"o\nthree\n", b"\xff"):
        log.write(piece)
    found = LogFile(path, "a").tail(9, 0, 9)
    assert found == [(1, "a", "one"), (1, "a", "two"), (2, "a", "three"), (3, "a", "\ufffd")]
    assert LogFile(path, "a").tail(1, 1, 2) == [(2, "a", "three")]


def test_following_across_rotations_loses_and_repeats_nothing(path: Path) -> None:
    reader, rng, found = LogFile(path, "a"), random.Random(1), []
    assert reader.tail(5, 0, 1e9) == []
    log = OutputLog(str(path), 40, older=2)
    for number in range(1, 200):
        log.write(b"%d\n" % number)
        found += reader.news() if rng.random() < 0.4 else []
    assert found + reader.news() == [(number, "a", str(number)) for number in range(1, 200)]
    for _ in range(100):
        log.write(b"flood\n")
    reader.news()
    assert "were omitted" in reader.problem


def test_half_a_line_waits_once_and_an_emptied_file_is_read_anew(path: Path) -> None:
    log, reader = OutputLog(str(path), 1000), LogFile(path, "a")
    log.write(b"password: ")
    assert (reader.news(), reader.news()) == ([], [(1, "a", "password: ")])
    path.write_bytes(b"")
    log.write(b"new\n")
    assert reader.news() == [(2, "a", "new")]


def test_the_newest_lines_are_sent_when_there_is_no_room_for_all() -> None:
    lines = [(float(number), "a", "x" * 100) for number in range(9)]
    assert newest_that_fit(lines, 250)[0] == lines[-2:]
