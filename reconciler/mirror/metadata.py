"""The metadata of one side: header, activity log and dirty bitmap.

It survives a crash at any point.

Layout in pages (see `pages`): page 0 is the header, then come the activity log and the dirty
bitmap, which is last so that it can grow. What is on disk always covers everything that the peer
may lack after a crash of this side:

    bitmap on disk + blocks of the extents in the activity log
        contain  dirty blocks + blocks written since the last flush of both sides

The first write into an extent of 4 MiB puts the extent into the activity log, durably, before the
data is written. An extent leaves the log only after a bitmap with its blocks was flushed.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Any

from reconciler.mirror.bitmap import Bitmap
from reconciler.mirror.blockfile import BlockFile
from reconciler.mirror.header import Header
from reconciler.mirror.pages import PAYLOAD, SLOT, PageFile, first_empty_slot

BITS = PAYLOAD * 8
_LOG_FIRST = 1
_MIN_AHEAD = 3
_MOST_TO_READ = 256 << 20


class MetadataDamaged(Exception):
    """Both copies of the header are unreadable, or the file holds no metadata of a mirror."""


@dataclass(frozen=True, slots=True)
class Geometry:
    """The block and extent sizes (as powers of two), and the dimensions of the activity log.

    `log_extents` is the maximum number of extents in the log. `log_pages` limits the size of the
    mirror, because one page covers 32512 extents.
    """

    block_shift: int = 16
    extent_shift: int = 22
    log_extents: int = 256
    log_pages: int = 256

    def blocks(self, size: int) -> int:
        return (size + (1 << self.block_shift) - 1) >> self.block_shift

    def extents(self, size: int) -> int:
        return (size + (1 << self.extent_shift) - 1) >> self.extent_shift

    def bitmap_pages(self, size: int) -> int:
        return -(-self.blocks(size) // BITS)

    def file_size(self, size: int) -> int:
        """Return the bytes of metadata that data of `size` bytes needs."""
        return (_LOG_FIRST + self.log_pages + self.bitmap_pages(size)) * 2 * SLOT

    def span(self, offset: int, length: int) -> range:
        """Return the range of bitmap blocks that a write covers."""
        return range(offset >> self.block_shift, ((offset + length - 1) >> self.block_shift) + 1)


def is_half_made(file: BlockFile) -> bool:
    """Return whether the file holds only what an interrupted `format` left.

    That is some of its empty pages, byte for byte, among zeros. A header, even a damaged one, or a
    page that was written again shows that the metadata may have been used.
    """
    is_begun = False
    if file.size > _MOST_TO_READ:
        return False
    for offset in range(0, file.size, SLOT):
        slot = file.read(offset, min(SLOT, file.size - offset))
        if slot.strip(b"\0"):
            if offset == 0 or slot != first_empty_slot(offset):
                return False
            is_begun = True
    return is_begun


def _nothing() -> Iterable[int]:
    return ()


class Metadata:
    """The metadata of an open mirror side: header, activity log and dirty bitmap.

    Every method that promises durability returns only after a flush, and may raise `OSError`.
    `unflushed` is a callback that the writer sets. It returns the blocks written since both sides
    last flushed. These blocks are included whenever the bitmap is saved.
    """

    def __init__(self, file: BlockFile, geometry: Geometry, header: Header) -> None:
        self._pages = PageFile(file)
        self._file = file
        self.geometry = geometry
        self.header = header
        self.dirty = Bitmap(geometry.blocks(header.size))
        self.log: dict[int, None] = {}  # extents, in the order in which they came
        self.unflushed: Callable[[], Iterable[int]] = _nothing
        self._on_disk = bytearray(len(self.dirty.bytes))
        self._extent_bits = Bitmap(geometry.extents(header.size))

    @classmethod
    def format(cls, file: BlockFile, header: Header, geometry: Geometry = Geometry()) -> "Metadata":
        """Create new metadata. The header is written last, so half-made metadata does not count."""
        made = cls(file, geometry, header)
        first = _LOG_FIRST + geometry.log_pages
        made._pages.write(dict.fromkeys(range(_LOG_FIRST, first), b""))
        made._pages.write({first + n: b"" for n in range(geometry.bitmap_pages(header.size))})
        made._pages.flush()
        made._pages.write({0: header.to_bytes()})
        made._pages.flush()
        return made

    @classmethod
    def open(cls, file: BlockFile, geometry: Geometry = Geometry()) -> "Metadata":
        """Read the metadata of a stopped or crashed side.

        Unreadable parts of the bitmap count as dirty.
        """
        page = PageFile(file).read(0)
        if page is None:
            raise MetadataDamaged("both copies of the mirror's metadata are unreadable or missing")
        try:
            header = Header.from_bytes(page)
        except ValueError as error:
            raise MetadataDamaged(str(error)) from None
        found = cls(file, geometry, header)
        found._load()
        return found

    def _load(self) -> None:
        self._pages.read(0)
        log = b""
        for number in range(self.geometry.log_pages):
            if number * BITS < self._extent_bits.length:
                page = self._pages.read(_LOG_FIRST + number)
                log += page if page is not None else b"\xff" * PAYLOAD
        self._extent_bits.load(log)
        self.log = dict.fromkeys(self._extent_bits)
        bitmap = b""
        for number in range(self.geometry.bitmap_pages(self.header.size)):
            page = self._pages.read(self._first_bitmap + number)
            bitmap += page if page is not None else b"\xff" * PAYLOAD
        self.dirty.load(bitmap)
        self._on_disk[:] = self.dirty.bytes
        for extent in self.log:
            self.dirty.add(self._blocks_of(extent))
        # The pages may have been read from a cache. Make them durable before relying on them.
        self._pages.flush()

    @property
    def _first_bitmap(self) -> int:
        return _LOG_FIRST + self.geometry.log_pages

    def _blocks_of(self, extent: int) -> range:
        shift = self.geometry.extent_shift - self.geometry.block_shift
        return range(extent << shift, min((extent + 1) << shift, self.dirty.length))

    # -- header --------------------------------------------------------------------------------

    def save(self, **changes: Any) -> None:
        """Change fields of the header, durably."""
        self.replace(replace(self.header, **changes))

    def replace(self, header: Header) -> None:
        """Replace the header, durably."""
        self._pages.write({0: header.to_bytes()})
        self._pages.flush()
        self.header = header

    # -- activity log --------------------------------------------------------------------------

    def touch(self, offset: int, length: int) -> None:
        """Put the extents of a write into the activity log, durably. Call it before each write."""
        shift = self.geometry.extent_shift
        first, last = offset >> shift, (offset + length - 1) >> shift
        log = self.log
        if first in log and (first == last or last in log):
            return
        wanted = [extent for extent in range(first, last + 1) if extent not in log]
        if first - 1 in log and last + 1 < self._extent_bits.length:
            # A sequential writer: log some extents ahead, to flush less often.
            ahead = range(last + 1, min(last + 1 + self._ahead(first), self._extent_bits.length))
            wanted += [extent for extent in ahead if extent not in log]
        if len(log) + len(wanted) > self.geometry.log_extents:
            self._make_room(len(wanted), range(first, last + 1))
        self._log_changed(added=wanted)
        self._pages.flush()

    def _ahead(self, extent: int) -> int:
        """Return how many extents to add to the activity log ahead of a sequential writer.

        That is as many as the writer has already written, up to a limit. The limit exists because
        logged extents are copied after a crash even if they were never written.
        """
        most, behind = self.geometry.log_extents // 8, 0
        while behind < most and extent - behind - 1 in self.log:
            behind += 1
        return max(_MIN_AHEAD, behind)

    def _make_room(self, wanted: int, keep: Iterable[int]) -> None:
        self.save_bitmap()
        leaving = max(wanted, self.geometry.log_extents // 2)
        old = [extent for extent in self.log if extent not in keep][:leaving]
        self._log_changed(removed=old)
        # No flush here: the caller flushes together with the extents that it adds.

    def _log_changed(self, added: Iterable[int] = (), removed: Iterable[int] = ()) -> None:
        touched = set()
        for extent in removed:
            del self.log[extent]
            touched.add(extent // BITS)
        self._extent_bits.remove(removed)
        for extent in added:
            self.log[extent] = None
            touched.add(extent // BITS)
        self._extent_bits.add(added)
        data = self._extent_bits.bytes
        self._pages.write(
            {_LOG_FIRST + n: bytes(data[n * PAYLOAD : (n + 1) * PAYLOAD]) for n in touched}
        )

    # -- bitmap --------------------------------------------------------------------------------

    def save_bitmap(self) -> None:
        """Write the dirty bitmap, including all unflushed blocks, durably."""
        wanted = Bitmap(self.dirty.length)
        wanted.bytes[:] = self.dirty.bytes
        wanted.add(self.unflushed())
        changed = {}
        for number in range(self.geometry.bitmap_pages(self.header.size)):
            part = slice(number * PAYLOAD, (number + 1) * PAYLOAD)
            if wanted.bytes[part] != self._on_disk[part]:
                changed[self._first_bitmap + number] = bytes(wanted.bytes[part])
        if changed:
            self._pages.write(changed)
            self._pages.flush()
            self._on_disk[:] = wanted.bytes

    def settle(self) -> None:
        """Empty the activity log, durably.

        Call this only when both sides are flushed, or when the dirty bitmap covers every block that
        the peer may lack.
        """
        self.save_bitmap()
        if self.log:
            self._log_changed(removed=list(self.log))
            self._pages.flush()

    # -- size ----------------------------------------------------------------------------------

    def grow(self, size: int, dirty: Iterable[tuple[int, int]] = ()) -> None:
        """Extend the metadata to cover `size` bytes of data.

        `dirty` lists runs of blocks (first, end) to mark as dirty, in or next to the new part. The
        header with the new size is written last, so a failure leaves the old size in effect.
        """
        geometry = self.geometry
        if geometry.extents(size) > geometry.log_pages * BITS:
            raise OSError(f"a mirror size of {size} bytes is not supported")
        if self._file.size < geometry.file_size(size):
            self._file.resize(geometry.file_size(size))
        self.save_bitmap()
        grown, on_disk = Bitmap(geometry.blocks(size)), Bitmap(geometry.blocks(size))
        for bitmap, old in ((grown, self.dirty.bytes), (on_disk, self._on_disk)):
            bitmap.load(bytes(old))
            for run in dirty:
                bitmap.add_run(*run)
        old_pages = geometry.bitmap_pages(self.header.size)
        pages = range(old_pages - 1, geometry.bitmap_pages(size))
        for number in pages[1:]:
            self._pages.read(self._first_bitmap + number)  # a failed attempt may have left it
        self._pages.write(
            {
                self._first_bitmap + n: bytes(on_disk.bytes[n * PAYLOAD : (n + 1) * PAYLOAD])
                for n in pages
            }
        )
        self._pages.flush()
        self.save(size=size)
        self.dirty.grow(grown.length)
        self.dirty.load(bytes(grown.bytes))
        self._on_disk[:] = on_disk.bytes
        self._extent_bits.grow(geometry.extents(size))
