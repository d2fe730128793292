"""Scans the whole range that a first copy, a resize or mkfs would overwrite for existing data.

The scan runs in steps and may take hours. It is needed because `content.describe` reads only a
sample, and raw data without a signature can be anywhere on the disk.
"""

import shlex
from dataclasses import dataclass
from typing import Protocol

from reconciler.mirror.content import MIB, describe_bytes

BLOCK = 4096
"""A multiple of every sector size, to which `blkdiscard` must be aligned."""


class Readable(Protocol):
    """The part of `BlockFile` that a scan needs."""

    def used(self, offset: int) -> tuple[int, int] | None: ...

    def view(self, offset: int, length: int) -> bytes | memoryview: ...


def zeroing_command(path: str, begin: int, end: int, *, is_device: bool) -> str:
    """Return the shell command that zeroes a range, even while an engine holds the disk open."""
    program = "blkdiscard -f -z" if is_device else "fallocate -p"
    return f"{program} -o {begin} -l {end - begin} {shlex.quote(path)}"


@dataclass(slots=True)
class BlankScan:
    """A scan that checks whether the first `size` bytes of a disk are all zero.

    All bytes before `offset` are known to be zero. If the scan has stopped at data, `found`
    describes that data and `found_at` is its offset.
    """

    size: int
    offset: int = 0
    found: str = ""
    found_at: int = 0

    @property
    def is_blank(self) -> bool:
        return self.offset >= self.size

    @property
    def is_finished(self) -> bool:
        return self.is_blank or bool(self.found)

    @property
    def progress(self) -> str:
        return f"is checking that its disk is blank ({100 * self.offset // self.size}%)"

    def advance(self, disk: Readable, budget: int) -> None:
        """Read about `budget` more bytes, skipping holes. Raises `OSError`.

        The scan stops at data and never skips it, so it continues by itself once that data has been
        erased.
        """
        self.found = ""
        while not self.is_finished:
            used = disk.used(self.offset)
            if used is None or used[0] >= self.size:
                self.offset = self.size
            elif budget <= 0:
                return
            else:
                begin, end = used[0], min(used[1], used[0] + MIB, self.size)
                data = bytes(disk.view(begin, end - begin))
                self.found = describe_bytes(data, begin)
                if self.found:
                    self.found_at = end - len(data.lstrip(b"\0"))
                self.offset = begin if self.found else end
                budget -= end - begin
