"""A mirror does not grow over recognisable data on its device."""

import struct

import pytest

from reconciler.mirror.content import MIB
from reconciler.mirror.header import Header
from reconciler.mirror.metadata import Geometry, Metadata
from reconciler.mirror.side import Disk, grow
from tests.mirror.recording import Recording

OLD, NEW, ROOM = MIB + 4096, 22 * MIB, 24 * MIB


class Device(Recording):
    def resize(self, size: int) -> None:
        """Do nothing: a device cannot change its size."""

    def used(self, offset: int) -> tuple[int, int] | None:
        return (offset, self.size) if offset < self.size else None


@pytest.fixture
def disk() -> Disk:
    file = Recording(bytearray(Geometry().file_size(OLD)))
    return Disk(Device(bytearray(ROOM)), Metadata.format(file, Header("md", OLD, "g1")), "b", file)


@pytest.mark.parametrize("start", [OLD, 3 * MIB])
@pytest.mark.parametrize(
    ("kind", "at", "magic"),
    [("ext4", 1080, b"\x53\xef"), ("LUKS", 0, b"LUKS\xba\xbe"), ("LVM", 512, b"LABELONE")],
)
def test_a_signature_blocks_growth_until_it_is_erased(
    disk: Disk, start: int, kind: str, at: int, magic: bytes
) -> None:
    disk.data.write(start + at, magic)
    with pytest.raises(OSError, match=f"{kind} at byte {start}"):
        grow(disk, NEW)
    assert disk.metadata.header.size == OLD
    disk.data.write(start + at, bytes(len(magic)))
    assert grow(disk, NEW)


def test_a_mirror_grows_up_to_a_partition_but_not_into_it(disk: Disk) -> None:
    start, table = 20 * MIB, ROOM - 33 * 512
    disk.data.write(ROOM - 512, struct.pack("<8s64xQII", b"EFI PART", table // 512, 128, 128))
    disk.data.write(table + 128, struct.pack("<32sQ", b"type", start // 512))
    disk.data.write(start, b"XFSB")
    with pytest.raises(OSError, match=f"xfs at byte {start}"):
        grow(disk, NEW)
    assert grow(disk, start)


def test_the_reported_offset_counts_from_the_start_of_the_device(disk: Disk) -> None:
    disk.data_offset = 64 * MIB
    disk.data.write(2 * MIB, b"XFSB")
    with pytest.raises(OSError, match=f"xfs at byte {66 * MIB} "):
        grow(disk, NEW)
