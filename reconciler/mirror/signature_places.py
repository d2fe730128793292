"""Lists where file systems, partition tables, RAID, LVM and encryption keep their signatures."""

from collections.abc import Iterator

_CHUNK = 128 << 10
_HEAD = 8 << 20
_TAIL = 1 << 20
_COPY = 4096
_EXT_BLOCKS = (1024, 2048, 4096)
_BTRFS_COPIES = (64 << 20, 256 << 30)
_XFS_LARGEST_GROUP = (1 << 28) - 1
"""Blocks in an allocation group of xfs. Each group begins with a copy of the superblock."""


def places_of(size: int) -> Iterator[tuple[int, int]]:
    """Yield (offset, length) of each place that may hold a signature, on a disk of `size` bytes."""
    yield from ((at, _CHUNK) for at in range(0, min(size, _HEAD), _CHUNK))
    yield max(0, size - _TAIL), _TAIL
    copies = {*_ext_copies(size), *_BTRFS_COPIES, *_xfs_copies(size)}
    yield from ((at, _COPY) for at in sorted(copies) if _HEAD <= at < size)


def _ext_copies(size: int) -> Iterator[int]:
    """Yield the superblock copies of ext4: in block group 1, and in all powers of 3, 5 and 7."""
    for block in _EXT_BLOCKS:
        group, first = 8 * block * block, block if block == 1024 else 0
        for base in (3, 5, 7):
            number = 1
            while number * group < size:
                yield number * group + first
                number *= base


def _xfs_copies(size: int) -> Iterator[int]:
    """Yield the superblock copies of xfs: at each quarter, or at each TiB of a large disk."""
    blocks = min(-(-(size // 4096) // 4), _XFS_LARGEST_GROUP)
    yield from (number * blocks * 4096 for number in (1, 2, 3))
