"""Metadata whose first write was interrupted is made again, and nothing else is."""

import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.mirror.blockfile import OsBlockFile
from reconciler.mirror.opening import DiskUnusable, open_disk
from reconciler.mirror.pages import SLOT
from reconciler.mirror.settings import SHARED_METADATA, Settings
from tests.reconciler.mirror.own_opening_setup import SIZE
from tests.reconciler.mirror.own_opening_setup import settings as settings
from tests.support.mirror.bindings_setup import poke


@pytest.fixture(params=["own", "shared"])
def side(request: pytest.FixtureRequest, settings: Settings) -> Settings:
    if request.param == "own":
        return settings
    Path(settings.data).touch()
    os.truncate(settings.data, SHARED_METADATA + SIZE)
    return replace(settings, metadata=settings.data, shared=True)


def interrupt(side: Settings, writes: int) -> None:
    plain, left = OsBlockFile.write, iter(range(writes))

    def write(file: OsBlockFile, offset: int, data: bytes) -> None:
        if next(left, None) is None:
            raise InterruptedError
        plain(file, offset, data)

    with pytest.MonkeyPatch.context() as patch, suppress(InterruptedError):
        patch.setattr(OsBlockFile, "write", write)
        open_disk(side)
        pytest.fail("it was not interrupted")


@pytest.mark.parametrize("writes", [1, 257])
def test_an_interrupted_first_write_is_repeated(side: Settings, writes: int) -> None:
    interrupt(side, writes)
    at = SHARED_METADATA if side.shared else 0
    poke(Path(side.data), at, b"existing")
    disk = open_disk(side)
    assert (disk.metadata.header.fresh, disk.data.read(0, 8)) == (True, b"existing")


@pytest.mark.parametrize("at", [0, SLOT, 2 * SLOT + 100, 3 * SLOT, 400 * SLOT])
def test_any_other_byte_keeps_it_as_it_is(side: Settings, at: int) -> None:
    interrupt(side, 100)
    poke(Path(side.metadata), at, b"x")
    with pytest.raises(DiskUnusable, match="unreadable or missing"):
        open_disk(side)


def test_used_metadata_that_lost_its_header_is_kept(side: Settings) -> None:
    open_disk(side).metadata.touch(0, 4096)
    poke(Path(side.metadata), 0, bytes(2 * SLOT))
    with pytest.raises(DiskUnusable, match="unreadable or missing"):
        open_disk(side)
