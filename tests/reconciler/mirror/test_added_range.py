"""A mirror grows only over zeros, and reads them in steps."""

import errno
import math
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from reconciler.mirror.added_range import VALID_S, Scanning
from reconciler.mirror.content import MIB
from reconciler.mirror.opening import open_disk
from reconciler.mirror.settings import Settings
from reconciler.mirror.side import Disk, grow
from tests.reconciler.mirror.added_range_setup import zero
from tests.reconciler.mirror.own_opening_setup import settings

__all__ = ["settings"]

OLD, NEW = MIB + 4096, 8 * MIB


@pytest.fixture
def disk(settings: Settings) -> Disk:
    """Return a side without holes, like a device, whose clock stands still."""
    Path(settings.data).write_bytes(bytes(NEW + MIB))
    found = open_disk(replace(settings, size=OLD))
    found.added.now = lambda: 0.0
    return found


def scan(disk: Disk, size: int = NEW) -> None:
    with pytest.raises(Scanning):
        grow(disk, size)
    while disk.added.continue_scan(disk.data, is_busy=False) < math.inf:
        pass


@pytest.mark.parametrize("at", [3 * MIB + 77, NEW - 1])
def test_any_data_blocks_growth_until_it_is_zeroed(disk: Disk, at: int) -> None:
    for offset in (OLD - 1, at, NEW - 1, NEW):
        disk.data.write(offset, b"x")
    scan(disk)
    with pytest.raises(OSError, match=f"data at byte {at} of ") as refusal:
        grow(disk, NEW)
    assert disk.metadata.header.size == OLD
    assert zero(str(refusal.value)) == 0
    scan(disk)
    assert grow(disk, NEW)
    disk.data.write(at, b"y")
    assert zero(str(refusal.value)) != 0
    assert [disk.data.read(offset, 1) for offset in (OLD - 1, at, NEW)] == [b"x", b"y", b"x"]


def test_it_cannot_grow_while_the_command_is_still_zeroing(disk: Disk) -> None:
    disk.data.write(OLD, b"x")
    with pytest.raises(OSError, match="data at byte") as refusal:
        grow(disk, NEW)
    assert zero(str(refusal.value).rpartition(" && ")[0]) == 0
    with pytest.raises(OSError, match=f"data at byte {OLD} "):
        grow(disk, NEW)


def test_an_old_scan_proves_nothing(disk: Disk) -> None:
    scan(disk)
    disk.data.write(OLD, b"x")
    disk.added.now = lambda: VALID_S + 1
    with pytest.raises(OSError, match=f"data at byte {OLD} "):
        grow(disk, NEW)


def test_data_that_was_moved_after_a_refusal_is_found_again(disk: Disk) -> None:
    disk.data.write(NEW - 1, b"x")
    scan(disk)
    disk.data.write(NEW - 1, b"\0")
    disk.data.write(OLD, b"x")
    with pytest.raises(OSError, match=f"data at byte {OLD} "):
        grow(disk, NEW)


def test_an_unreadable_range_is_not_blank(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(Scanning):
        grow(disk, NEW)
    monkeypatch.setattr(disk.data, "view", Mock(side_effect=OSError(errno.EIO, "I/O error")))
    while disk.added.continue_scan(disk.data, is_busy=False) < math.inf:
        pass
    with pytest.raises(OSError, match="I/O error"):
        grow(disk, NEW)


def test_a_busy_engine_pauses_between_steps(disk: Disk) -> None:
    with pytest.raises(Scanning):
        grow(disk, NEW)
    disk.added.now = iter(map(float, range(100))).__next__
    assert disk.added.continue_scan(disk.data, is_busy=False) == 0
    assert disk.added.continue_scan(disk.data, is_busy=True) == 3
