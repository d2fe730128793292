"""Looks for known signatures in the part of a device that a growing mirror would overwrite.

Bytes other than zeros prove nothing there: an extended logical volume usually has leftovers. Only a
few places are read, because the engine serves no requests meanwhile.
"""

import struct
from collections.abc import Iterator

from reconciler.mirror.blockfile import BlockFile
from reconciler.mirror.content import MIB, superblock

_BOUNDARIES = 16
_GPT_ENTRIES = 128
_SIGNATURES = (
    ("LUKS", 0, b"LUKS\xba\xbe"),
    ("NTFS", 3, b"NTFS    "),
    ("LVM", 512, b"LABELONE"),
    ("GPT", 512, b"EFI PART"),
    ("RAID", 4096, b"\xfc\x4e\x2b\xa9\x01\0\0\0"),
)


def find_signature(disk: BlockFile, begin: int, end: int) -> tuple[str, int] | None:
    """Return the kind and offset of the first signature in a range. Raises `OSError`."""
    if disk.used(begin) is None:
        return None
    boundaries = range(-(-begin // MIB) * MIB, end, MIB)[:_BOUNDARIES]
    partitions = (offset for offset in _partition_starts(disk) if begin <= offset < end)
    for offset in sorted({begin, *boundaries, *partitions}):
        if (found := superblock(disk, offset)) is not None:
            return found.kind, offset
        for kind, at, magic in _SIGNATURES:
            if disk.read(offset + at, len(magic)) == magic:
                return kind, offset
    return None


def _partition_starts(disk: BlockFile) -> Iterator[int]:
    """Read the backup GPT in the last sector. The mirror has overwritten the primary one."""
    for sector in (512, 4096):
        header = disk.read(max(0, disk.size - sector), 88)
        table, count, length = struct.unpack_from("<QII", header, 72)
        if header.startswith(b"EFI PART") and table * sector < disk.size:
            for number in range(min(count, _GPT_ENTRIES)):
                entry = disk.read(table * sector + number * length, 40)
                if any(entry[:16]):
                    yield int.from_bytes(entry[32:], "little") * sector
