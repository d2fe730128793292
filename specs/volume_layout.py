"""Calculates the position of each volume on a mirrored disk. Pure.

Each volume begins at the next whole MiB after the previous volume. The positions depend only on the
list of volumes, so they are the same on both servers and after every apply. The checks and the
drivers use this module.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

ALIGNMENT = 1 << 20


class Extent(NamedTuple):
    """The byte range of one volume on its disk. `name` is "" if the disk is not divided."""

    name: str
    offset: int
    size: int

    @property
    def end(self) -> int:
        """Return the first byte after the volume."""
        return self.offset + self.size


def layout(volumes: Iterable[tuple[str, int]]) -> tuple[Extent, ...]:
    """Return the extents of volumes given as (name, size), in their order."""
    found: list[Extent] = []
    for name, size in volumes:
        behind = found[-1].end if found else 0
        found.append(Extent(name, -(-behind // ALIGNMENT) * ALIGNMENT, size))
    return tuple(found)


def needed(extents: Sequence[Extent]) -> int:
    """Return the size in bytes of the smallest disk that holds all `extents`."""
    return extents[-1].end if extents else 0


class Move(NamedTuple):
    """A reason why a changed list of volumes would displace existing data.

    `number` is the index of the responsible volume in the new list, or None if no entry of the new
    list is responsible. `text` explains the problem in one sentence.
    """

    number: int | None
    text: str


def move(old: Sequence[Extent], new: Sequence[Extent]) -> Move | None:
    """Return why the layout `new` would displace data of the layout `old`, or None if it is safe.

    It is safe to append volumes, and to enlarge the last volume.
    """
    for number, was in enumerate(old):
        if number >= len(new):
            return Move(
                None, f"volume {was.name!r} has data and would no longer exist after this change"
            )
        now = new[number]
        # A disk without a list is one volume, whatever that is called in a list.
        if was.name and now.name and was.name != now.name:
            return Move(
                number,
                f"volume {was.name!r} has data at this position: it cannot be moved or renamed",
            )
        name = now.name or was.name
        label = f"volume {name!r}" if name else "the disk"
        if now.size < was.size:
            text = f"{label} has {was.size} bytes and cannot shrink to {now.size}"
            return Move(number, text)
        if now.size > was.size and number + 1 < len(old):
            text = f"{label} cannot grow: {old[number + 1].name!r} follows it on the disk"
            return Move(number, text)
    return None
