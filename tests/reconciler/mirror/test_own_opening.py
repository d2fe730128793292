"""A side on a file or device of its own: what is created, and what must never be created anew."""

import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from reconciler.adapters.linux import loop_device
from reconciler.mirror import opening
from reconciler.mirror.blockfile import OsBlockFile
from reconciler.mirror.opening import DiskUnusable, open_disk
from reconciler.mirror.settings import Settings
from tests.reconciler.mirror.own_opening_setup import SIZE
from tests.reconciler.mirror.own_opening_setup import settings as settings


def test_the_first_start_makes_both_and_the_next_one_finds_them(settings: Settings) -> None:
    first = open_disk(settings)
    first.data.write(4096, b"hello")
    assert first.metadata.header.fresh
    assert open_disk(settings).data.read(4096, 5) == b"hello"


def test_data_that_is_gone_is_not_made_anew_below_metadata_that_calls_it_current(
    settings: Settings,
) -> None:
    """Its disk may not be mounted, or not be there yet.

    Zeros must not be served as the current data.
    """
    open_disk(settings).metadata.save(floor=7, fresh=False)
    Path(settings.data).unlink()
    with pytest.raises(DiskUnusable, match=r"data\.img is missing, but its mirror has metadata"):
        open_disk(settings)
    assert not Path(settings.data).exists()


def test_data_that_was_cut_is_not_filled_with_zeros(settings: Settings) -> None:
    open_disk(settings)
    with Path(settings.data).open("r+b") as opened:
        opened.truncate(SIZE - 4096)
    with pytest.raises(DiskUnusable, match=f"has {SIZE - 4096} bytes, but the mirror needs {SIZE}"):
        open_disk(settings)


@pytest.mark.integration
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_device_belongs_to_one(
    settings: Settings, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A mount of the device on this server would write to it beside the mirror."""
    monkeypatch.setattr(opening, "CLAIM_TRIES", 1)
    (tmp_path / "disk").touch()
    os.truncate(tmp_path / "disk", SIZE)
    device, held = loop_device.attach(str(tmp_path / "disk"))
    other = os.open(device, os.O_RDONLY | os.O_EXCL)
    try:
        with pytest.raises(DiskUnusable, match="in use by another program"):
            open_disk(replace(settings, data=device))
    finally:
        os.close(other)
    disk = open_disk(replace(settings, data=device))
    with pytest.raises(OSError, match="busy"):
        os.open(device, os.O_RDONLY | os.O_EXCL)
    for descriptor in (opening.claims.pop(), held):
        os.close(descriptor)
    assert disk.data.size == SIZE
    for file in (disk.data, disk.metadata_file):
        assert isinstance(file, OsBlockFile)
        file.close()


@pytest.mark.parametrize("name", ["data", "metadata"])
def test_no_device_is_made_of_memory(
    settings: Settings, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A file in /dev would take acknowledged writes, and lose them with the power."""
    monkeypatch.setattr(opening, "DEVICES", f"{tmp_path}/dev/")
    (tmp_path / "dev").mkdir()
    path = tmp_path / "dev/disk"
    changes: dict[str, Any] = {name: str(path)}
    with pytest.raises(DiskUnusable, match="dev/disk does not exist"):
        open_disk(replace(settings, **changes))
    assert not path.exists()


def test_a_file_that_is_not_metadata_is_left_alone(settings: Settings) -> None:
    Path(settings.metadata).write_text("precious")
    with pytest.raises(DiskUnusable):
        open_disk(settings)
    assert Path(settings.metadata).read_bytes() == b"precious"


def test_metadata_needs_no_more_space_later(settings: Settings) -> None:
    open_disk(settings)
    found = Path(settings.metadata).stat()
    assert found.st_blocks * 512 >= found.st_size
