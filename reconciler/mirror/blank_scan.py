"""Reads everything that a first copy would overwrite, in steps, because that may take hours.

`content.describe` reads only a sample. Raw data without a signature can lie anywhere else.
"""

from dataclasses import dataclass

from reconciler.mirror.blockfile import BlockFile
from reconciler.mirror.content import MIB, describe_bytes


@dataclass(slots=True)
class BlankScan:
    """A scan of the first `size` bytes. All before `offset` are zeros; `found` describes data."""

    size: int
    offset: int = 0
    found: str = ""

    @property
    def is_blank(self) -> bool:
        return self.offset >= self.size

    @property
    def is_finished(self) -> bool:
        return self.is_blank or bool(self.found)

    @property
    def progress(self) -> str:
        return f"is checking that its disk is blank ({100 * self.offset // self.size}%)"

    def advance(self, disk: BlockFile, budget: int) -> None:
        """Read about `budget` more bytes, skipping holes. Raises `OSError`.

        The scan does not pass data, so it continues by itself once that data has been erased.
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
                self.found = describe_bytes(bytes(disk.view(begin, end - begin)), begin)
                self.offset = begin if self.found else end
                budget -= end - begin
