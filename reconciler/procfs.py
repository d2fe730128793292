"""Paths below /proc, for code that scans processes. Standard library only.

`pathlib` interns each part of a path, and Python 3.12 never frees an interned string. A daemon that
scanned with it would keep every PID that it has seen.
"""

import os
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ProcPath:
    """The subset of `pathlib.Path` that the scans need. Raises `OSError` as that class does."""

    path: str

    def __truediv__(self, name: str) -> "ProcPath":
        return ProcPath(f"{self.path}/{name}")

    @property
    def name(self) -> str:
        return self.path.rpartition("/")[2]

    def read_bytes(self) -> bytes:
        with open(self.path, "rb") as file:
            return file.read()

    def read_text(self) -> str:
        """Return the text with invalid bytes replaced, because a process can have any name."""
        return self.read_bytes().decode(errors="replace")

    def readlink(self) -> str:
        return os.readlink(self.path)

    def stat(self) -> os.stat_result:
        return os.stat(self.path)

    def iterdir(self) -> list["ProcPath"]:
        return [self / name for name in os.listdir(self.path)]


PROC = ProcPath("/proc")


def process_directories() -> list[ProcPath]:
    return [entry for entry in PROC.iterdir() if entry.name.isdecimal()]
