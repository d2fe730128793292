"""What the primary and secondary roles share: a side's two files, and the engine's ports."""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Protocol

from reconciler.mirror.added_range import AddedRange
from reconciler.mirror.blockfile import BlockFile
from reconciler.mirror.metadata import Metadata


class Stage(StrEnum):
    """The replication stage of a primary; see `primary`."""

    ALONE = "alone"
    JOINING = "joining"
    BOTH = "both"


@dataclass(slots=True)
class Disk:
    """The data and metadata of one side. `boot` is the id of this server's boot."""

    data: BlockFile
    metadata: Metadata
    boot: str
    metadata_file: BlockFile
    added: AddedRange = field(default_factory=AddedRange)
    opened_as: str = ""  # see `OsBlockFile.opened_as`
    last_writes: deque[int] = field(default_factory=lambda: deque(maxlen=32))  # their offsets


class Front(Protocol):
    """The interface to the disk's users. Each token is answered once; `error` is an errno."""

    def reply(self, token: int, error: int = 0) -> None: ...


class RecordKeeper(Protocol):
    """Commits the record `run/mirrors/<resource>`. Its answer arrives as `Primary.answered`."""

    def ask_alone(self, generation: str, number: int) -> None:
        """Ask whether this side may acknowledge writes alone, as this new generation."""
        ...

    def ask_both(self, generation: str, number: int) -> None:
        """Ask whether the peer, which has everything of this generation, may be current too."""
        ...


class World(Protocol):
    """Clock, randomness and events, as a port so that tests can control them."""

    def now(self) -> float: ...

    def new_id(self) -> str:
        """Return a random generation id."""
        ...

    def tell(self, name: str, **fields: object) -> None:
        """Report an event."""
        ...


def used_runs(data: BlockFile, begin: int, end: int, shift: int) -> Iterator[tuple[int, int]]:
    """Yield the runs of blocks (first, end) between two offsets that may not be all zeros."""
    found = data.used(begin)
    while found is not None and found[0] < end:
        yield max(found[0], begin) >> shift, ((min(found[1], end) - 1) >> shift) + 1
        found = data.used(found[1])


def grow(disk: Disk, size: int) -> bool:
    """Enlarge this side to `size`, durably. Return False if it is that large already.

    The new part must be zeros; this raises `Scanning` until all of it was read. Its allocated
    blocks count as different, because an older peer has not checked its own. If this raises
    `OSError`, the mirror has not changed.
    """
    header = disk.metadata.header
    old = header.size
    if size <= old:
        return False
    if header.seal != header.seal_without_time:
        # The resize changes an image's time, and so does the command that zeroes the new part.
        disk.metadata.save(seal=header.seal_without_time)
    disk.data.resize(max(size, disk.data.size))
    disk.added.check(disk.data, old, size)
    if header.seal:
        disk.metadata.save(seal="")
    disk.data.flush()
    runs = used_runs(disk.data, old, size, disk.metadata.geometry.block_shift)
    disk.metadata.grow(size, list(runs))
    return True


def prepare(disk: Disk, named: str, generation: str) -> None:
    """Save a new generation before the record is asked to name it.

    The record currently names `named`. After a crash it may name either generation, so this side
    remembers both. The caller has left the secondary role, and the data received until then becomes
    durable.
    """
    disk.data.flush()
    header = disk.metadata.header
    kept = tuple(one for one in header.pending if one == named)
    clean = header.clean or not header.primary
    disk.metadata.save(pending=(*kept, generation), clean=clean)
