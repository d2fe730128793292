"""Compares both sides on demand while the disk is in use.

The primary sends digests within its stream of writes, so the secondary compares each digest with
exactly the data that it was computed from.
"""

from dataclasses import dataclass, field

from reconciler.mirror.primary import Primary
from reconciler.mirror.secondary import digest
from reconciler.mirror.side import Stage
from reconciler.mirror.wire import Op

CHUNK = 1 << 20
WINDOW = 4


@dataclass
class Checking:
    """One comparison of the whole disk.

    `id` is the operation that requested it, `began` its start time. `different` lists the offsets
    of chunks that differ. With `repair` they are copied to the secondary at the end.
    """

    primary: Primary
    id: str = ""
    repair: bool = False
    began: float = 0.0
    done: int = 0
    different: list[int] = field(default_factory=list)
    ended: str = ""
    _flying: list[int] = field(default_factory=list)

    def pump(self, acked: int) -> None:
        """Send the digests of further chunks to the secondary for comparison.

        `acked` is the highest message number that the other side has acknowledged.
        """
        if self.ended:
            return
        primary = self.primary
        link, size = primary.link, primary.disk.metadata.header.size
        if link is None or primary.stage is Stage.ALONE:
            self.ended = "the other side is not in sync"
            return
        self._flying = [seq for seq in self._flying if seq > acked]
        while self.done < size and len(self._flying) < WINDOW:
            length = min(CHUNK, size - self.done)
            try:
                found = digest(primary.disk.data.view(self.done, length))
            except OSError as error:
                self.ended = f"the disk cannot be read: {error}"
                primary.fail(self.ended)
                return
            payload = length.to_bytes(8, "little") + found
            self._flying.append(primary.send(Op.CHECK, payload, self.done))
            self.done += length
        if self.done >= size and not self._flying:
            self.ended = "done"
            if self.repair and self.different:
                self._copy_again()

    def _copy_again(self) -> None:
        """Mark the chunks that differ as dirty and reconnect, which copies them."""
        metadata = self.primary.disk.metadata
        shift, size = metadata.geometry.block_shift, metadata.header.size
        self.primary.cut("the two sides have different data")
        for offset in self.different:
            metadata.dirty.add(range(offset >> shift, (min(offset + CHUNK, size) - 1 >> shift) + 1))
        try:
            metadata.save_bitmap()
        except OSError as error:
            self.primary.fail(f"the metadata cannot be written: {error}")

    def differs(self, offset: int) -> None:
        self.different.append(offset)
