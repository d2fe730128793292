"""Stores small pages in a file. Each page is replaced atomically, even across a power loss.

Each page has two slots of 4 KiB. A write goes to the slot that does not hold the page's last
durable version, so one good version always exists. Used by `metadata`.
"""

import hashlib
import struct
from collections.abc import Mapping

from reconciler.mirror.blockfile import BlockFile

SLOT = 4096
_HEAD = struct.Struct("<4sIQ16s")
PAYLOAD = SLOT - _HEAD.size
_MAGIC = b"CMP1"


class PageFile:
    """A file of small pages, which are read and written by index.

    A `write` is durable after `flush`. Each page is written atomically, but a crash may keep only
    some of the pages written since the last flush.
    """

    def __init__(self, file: BlockFile) -> None:
        self._file = file
        self._newest: dict[int, tuple[int, int]] = {}  # page: (sequence, slot)
        self._volatile: set[int] = set()

    def read(self, index: int) -> bytes | None:
        """Return the newest valid version of a page, or None."""
        best: tuple[int, int, bytes] | None = None
        for slot in (0, 1):
            found = _decode(self._file.read(_place(index, slot), SLOT), index)
            if found is not None and (best is None or found[0] > best[0]):
                best = (found[0], slot, found[1])
        if best is None:
            return None
        self._newest[index] = best[:2]
        return best[2]

    def write(self, pages: Mapping[int, bytes]) -> None:
        for index, payload in sorted(pages.items()):
            sequence, slot = self._newest.get(index, (0, 1))
            if index not in self._volatile:
                slot = 1 - slot
            # A version that was not flushed yet is overwritten: the other slot is the durable one.
            self._newest[index] = (sequence + 1, slot)
            self._volatile.add(index)
            self._file.write(_place(index, slot), _encode(index, sequence + 1, payload))

    def flush(self) -> None:
        self._file.flush()
        self._volatile.clear()


def first_empty_slot(offset: int) -> bytes | None:
    """Return the slot at `offset` after its page was written once, empty; None for second slots."""
    index, slot = divmod(offset // SLOT, 2)
    return None if slot else _encode(index, 1, b"")


def _place(index: int, slot: int) -> int:
    return (2 * index + slot) * SLOT


def _encode(index: int, sequence: int, payload: bytes) -> bytes:
    body = payload.ljust(PAYLOAD, b"\0")
    return _HEAD.pack(_MAGIC, index, sequence, _digest(index, sequence, body)) + body


def _decode(slot: bytes, index: int) -> tuple[int, bytes] | None:
    magic, found, sequence, digest = _HEAD.unpack_from(slot)
    body = slot[_HEAD.size :]
    if (magic, found) != (_MAGIC, index) or digest != _digest(index, sequence, body):
        return None
    return sequence, body


def _digest(index: int, sequence: int, body: bytes) -> bytes:
    return hashlib.blake2b(struct.pack("<IQ", index, sequence) + body, digest_size=16).digest()
