"""The secondary role: applies the primary's messages in order.

Every method raises `OSError` if the disk fails. That ends the session without an acknowledgement.
"""

import hashlib
from dataclasses import replace

from reconciler.mirror.header import KEPT, Header
from reconciler.mirror.side import Disk
from reconciler.mirror.wire import Message, Op, ProtocolError


class Refused(Exception):
    """This side refuses to replicate from a primary. `floor` is the highest epoch seen here."""

    def __init__(self, reason: str, floor: int) -> None:
        super().__init__(reason)
        self.floor = floor


class Secondary:
    """The secondary role during one replication session with a primary at `epoch`.

    `size` is the size of the primary's disk, if known. The local disk may already be larger.
    """

    def __init__(self, disk: Disk, epoch: int, server: str, size: int = 0) -> None:
        header = disk.metadata.header
        if epoch < header.floor:
            raise Refused(f"the primary's epoch {epoch} is outdated", header.floor)
        if header.isolated:
            raise Refused("this side is isolated", header.floor)
        self.disk, self.epoch, self.server = disk, epoch, server
        self._size = size
        self.generation = ""
        self.begun = False
        self.to_copy = 0

    def state(self) -> tuple[Header, bytes, bool]:
        """Return this side's header, its dirty bitmap, and whether all its data is zeros.

        The primary uses these to decide what to copy.
        """
        metadata = self.disk.metadata
        return metadata.header, bytes(metadata.dirty.bytes), self.disk.data.is_blank()

    def apply(self, message: Message) -> bool:
        """Apply one message. Return True if it has to be acknowledged."""
        op = message.op
        if op is Op.WRITE or op is Op.COPY:
            self.write(message)
            return True
        if op is Op.FLUSH:
            self.disk.data.flush()
        elif op is Op.BEGIN:
            self._begin(message)
        elif op is Op.END:
            self._end(message)
        elif op is Op.CLEAN:
            self.disk.data.flush()
            self.disk.metadata.save(clean=True, boot="")
        else:
            raise ProtocolError(f"the secondary received an unexpected {op.name} message")
        return True

    def differs(self, message: Message) -> bool:
        """Return whether our data differs from the digest that the primary sent (a CHECK)."""
        length = int.from_bytes(message.payload[:8], "little")
        return digest(self.disk.data.view(message.offset, length)) != bytes(message.payload[8:])

    def _begin(self, message: Message) -> None:
        found = message.json()
        header = self.disk.metadata.header
        inconsistent = bool(found["inconsistent"])
        self.generation = str(found["generation"])
        self.to_copy = int(found.get("blocks", 0))
        # Saved before the first block arrives, so that a crash leaves a correct description of this
        # side.
        self.disk.metadata.replace(
            replace(
                header,
                floor=self.epoch,
                primary=False,
                clean=False,
                boot=self.disk.boot,
                fresh=False,
                seal="",
                order_kept=bool(found["order_kept"]),
                consistent=header.consistent and not inconsistent,
            )
        )
        self.begun = True

    def write(self, message: Message) -> None:
        """Write the data of a WRITE or COPY message to the local disk."""
        header = self.disk.metadata.header
        if not self.begun or header.clean:
            raise ProtocolError("a write arrived before the replication session began")
        if message.op is Op.COPY and header.consistent:
            raise ProtocolError("resync data arrived although this side is marked as consistent")
        if message.offset + len(message.payload) > header.size:
            raise ProtocolError("a write extends beyond the end of the disk")
        self.disk.last_writes.append(message.offset)
        self.disk.data.write(message.offset, message.payload)

    def _end(self, message: Message) -> None:
        found = message.json()
        metadata = self.disk.metadata
        self.disk.data.flush()
        header = metadata.header
        generation = str(found["generation"])
        history = (header.current, *(h for h in header.history if h != header.current))[:KEPT]
        metadata.replace(
            replace(
                header,
                current=generation,
                pending=(),
                bases=(),
                history=tuple(h for h in history if h != generation),
                consistent=True,
                discard=False,
                as_of=float(found.get("as_of", 0.0)),
            )
        )
        # The copy has replaced our own old differences. If this is interrupted, they are only
        # copied once more.
        if 0 < self._size < header.size:
            metadata.dirty.clear_below(self._size >> metadata.geometry.block_shift)
        else:
            metadata.dirty.clear()
        metadata.settle()


def digest(data: bytes | memoryview) -> bytes:
    return hashlib.blake2b(data, digest_size=16).digest()
