"""Reads the lines of a log file and of its older files, each with the time it was written."""

import os
import re
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import BinaryIO

from reconciler.runner.output import STAMP, stamps_path

Line = tuple[float, str, str]
"""One log line: time, source and text."""

MAX_LINE = 4000
MAX_BYTES = 4 * 2**20
"""Only this many bytes are read from the end of a file."""

_OWN_TIME = re.compile(rb'"(?:timestamp|ts)": ?"([^"]+)"')  # the agent's and etcd's JSON lines


class LogFile:
    """Reads one log file, which need not exist yet.

    `problem` describes the read error of the last call, if there was one.
    """

    def __init__(self, path: Path, source: str) -> None:
        self._path, self._source = path, source
        self._read: dict[tuple[int, bytes], int] = {}  # offsets, by `_identity`
        self._open_end: object = None
        self.problem, self.has_failed = "", False

    def tail(self, count: int, since: float, until: float) -> list[Line]:
        """Return the last `count` lines within the time range.

        A later call of `news` returns the lines that follow them.
        """
        found = [line for line in self._unread(patient=False) if since <= line[0] <= until]
        if len(found) >= count:
            self.problem = ""
        return found[max(0, len(found) - count) :]

    def news(self) -> list[Line]:
        return list(self._unread(patient=True))

    def _unread(self, *, patient: bool) -> Iterator[Line]:
        paths = [self._path]
        while (older := Path(f"{self._path}.{len(paths)}")).exists():
            paths.append(older)
        self.problem, before, self._read = "", self._read, {}
        self.has_failed = False
        for path in reversed(paths):
            try:
                with path.open("rb") as file:
                    name = _identity(path, file)
                    start = self._read.get(name, before.get(name, 0))
                    lines, self._read[name] = self._lines(path, file, start, patient)
            except FileNotFoundError:
                continue
            except OSError as error:
                self.problem, self.has_failed = f"{path}: {error.strerror}", True
            else:
                yield from lines
        if before and self._read and not before.keys() & self._read.keys() and len(paths) > 1:
            self.problem = f"lines of {self._source} were omitted because the output is too large"

    def _lines(self, path: Path, file: BinaryIO, at: int, patient: bool) -> tuple[list[Line], int]:
        """Return the log file's lines from `offset` on, and the offset after the last one."""
        facts = os.fstat(file.fileno())
        if at == facts.st_size:
            return [], at
        at = at if at < facts.st_size else 0  # somebody has emptied it
        if facts.st_size - at > MAX_BYTES:
            self.problem = f"only the end of {path} was read"
            at = file.seek(facts.st_size - MAX_BYTES) + len(file.readline(MAX_LINE))
        file.seek(at)
        *texts, rest = file.read(MAX_BYTES).split(b"\n")
        end = file.tell()
        # An incomplete last line gets one more poll to be completed.
        if rest and patient and path == self._path and self._open_end != end - len(rest):
            self._open_end = end = end - len(rest)
        elif rest:
            texts.append(rest)
        offsets, times = _stamps(path)
        lines, wall = [], facts.st_mtime
        for text in texts:
            index = bisect_right(offsets, at)
            wall = times[max(0, index - 1)] if times else _own_time(text) or wall
            lines.append((wall, self._source, shortened(text.decode(errors="replace"))))
            at += len(text) + 1
        return lines, end


def shortened(text: str) -> str:
    return text.rstrip("\r") if len(text) <= MAX_LINE else f"{text[:MAX_LINE]} [cut]"


def _identity(path: Path, file: BinaryIO) -> tuple[int, bytes]:
    """Return a value that identifies an open file even after a rename.

    The inode alone is not enough, because a new file may reuse the inode of a removed file.
    """
    first = b""
    with suppress(FileNotFoundError), Path(stamps_path(str(path))).open("rb") as stamps:
        first = stamps.read(STAMP.size)
    return os.fstat(file.fileno()).st_ino, first


def _stamps(path: Path) -> tuple[list[int], list[float]]:
    offsets, times = list[int](), list[float]()
    with suppress(FileNotFoundError):
        data = Path(stamps_path(str(path))).read_bytes()
        for offset, wall in STAMP.iter_unpack(data[: len(data) - len(data) % STAMP.size]):
            while offsets and offsets[-1] >= offset:  # the log was emptied
                del offsets[-1], times[-1]
            offsets.append(offset)
            times.append(wall)
    return offsets, times


def _own_time(text: bytes) -> float | None:
    if found := _OWN_TIME.search(text):
        with suppress(ValueError):
            return datetime.fromisoformat(found[1].decode()).timestamp()
    return None
