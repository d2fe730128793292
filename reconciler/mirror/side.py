"""Defines the disk and the interfaces that both the primary and the secondary role use."""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Protocol

from reconciler.mirror.added_range import AddedRange
from reconciler.mirror.blockfile import BlockFile
from reconciler.mirror.metadata import Metadata


class Stage(StrEnum):
    """The state of a primary's replication to its peer; the module `primary` describes each."""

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
    """The interface through which the primary answers the I/O requests of the disk's users.

    Each request has a token, and is answered exactly once. `error` is an errno value.
    """

    def reply(self, token: int, error: int = 0) -> None: ...


class RecordKeeper(Protocol):
    """The interface for asking the agent to change the record `run/mirrors/<resource>`.

    The agent's answer arrives as a call of `Primary.answered`.
    """

    def ask_alone(self, generation: str, number: int) -> None:
        """Ask whether this side may acknowledge writes without its peer, in a new `generation`."""
        ...

    def ask_both(self, generation: str, number: int) -> None:
        """Ask the agent to record in the store that the peer has all data of `generation` too."""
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
    """Enlarge this side to `size` bytes, durably. Return False if it is already that large.

    The added range must hold only zeros. `Scanning` is raised until the whole range has been read.
    Allocated blocks in the range are marked as dirty, because a peer of an older release has not
    checked its own range. If `OSError` is raised, the mirror has not changed.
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
    """Save the new `generation` in the header, before the mirror's record is changed to it.

    The record currently names the generation `named`. After a crash the record may name either
    generation, so this side remembers both. The caller must have left the secondary role. All data
    received until then is flushed.
    """
    disk.data.flush()
    header = disk.metadata.header
    kept = tuple(one for one in header.pending if one == named)
    clean = header.clean or not header.primary
    disk.metadata.save(pending=(*kept, generation), clean=clean)
