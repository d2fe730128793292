"""A disk that was changed while its engine did not write to it loses its lineage."""

import os
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.mirror.opening import open_disk
from reconciler.mirror.seal import drop_lineage_if_changed, seal
from reconciler.mirror.settings import Settings
from reconciler.mirror.side import Disk, grow
from tests.reconciler.mirror.added_range_setup import zero
from tests.reconciler.mirror.own_opening_setup import SIZE, settings
from tests.reconciler.mirror.seal_setup import device, needs_engines
from tests.support.mirror.bindings_setup import poke
from tests.support.mirror.pair import DEADLINE_S, Side, pair

__all__ = ["settings"]


def sealed(settings: Settings) -> Disk:
    disk = open_disk(settings)
    disk.metadata.save(fresh=False, floor=7, history=("g0",))
    os.utime(settings.data, (0, 0))  # a later write changes the time, however soon it comes
    seal(disk)
    return disk


def test_any_write_to_an_image_ends_the_lineage(settings: Settings) -> None:
    disk = sealed(settings)
    before = disk.metadata.header.current
    assert not drop_lineage_if_changed(disk)
    poke(Path(settings.data), 9 << 20, b"by hand")
    assert drop_lineage_if_changed(disk)
    header = open_disk(settings).metadata.header
    assert (header.fresh, header.history, header.floor, header.seal) == (True, (), 7, "")
    assert header.current != before


def test_an_incomplete_copy_stays_incomplete(settings: Settings) -> None:
    disk = sealed(settings)
    disk.metadata.save(consistent=False)
    os.utime(settings.data)
    assert drop_lineage_if_changed(disk)
    assert not disk.metadata.header.consistent


def test_another_file_under_the_same_path_costs_the_original_nothing(settings: Settings) -> None:
    disk, path = sealed(settings), Path(settings.data)
    path.rename(path.with_suffix(".good"))
    path.write_bytes(b"a backup")
    assert not drop_lineage_if_changed(disk)


def test_growing_keeps_the_lineage(settings: Settings) -> None:
    sealed(settings)
    disk = open_disk(replace(settings, size=2 * SIZE))
    assert not drop_lineage_if_changed(disk)
    disk.metadata.save(seal="")
    os.utime(settings.data, (0, 0))
    seal(disk)
    assert grow(disk, 2 * SIZE)
    assert not drop_lineage_if_changed(disk)


@pytest.mark.parametrize("is_sealed_later", [False, True])
def test_the_command_that_zeroes_an_added_range_keeps_the_lineage(
    settings: Settings, is_sealed_later: bool
) -> None:
    disk = sealed(settings)
    disk.data.resize(2 * SIZE)
    disk.data.write(SIZE, b"leftover")
    disk.metadata.save(seal="")
    if not is_sealed_later:
        seal(disk)
    with pytest.raises(OSError, match="data at byte") as refusal:
        grow(disk, 2 * SIZE)
    os.utime(settings.data, (0, 0))
    seal(disk)  # an idle engine does so every few seconds
    assert zero(str(refusal.value)) == 0
    assert not drop_lineage_if_changed(disk)


def test_a_side_stays_sealed_while_it_refuses_to_grow(settings: Settings) -> None:
    disk = sealed(settings)
    poke(Path(settings.data), SIZE, b"leftover")
    with pytest.raises(OSError, match="data at byte"):
        grow(disk, 2 * SIZE)
    poke(Path(settings.data), 0, b"by hand")
    assert drop_lineage_if_changed(disk)


def write(side: Side, offset: int, data: bytes) -> None:
    with Path(side.settings.served).open("r+b", buffering=0) as served:
        os.pwrite(served.fileno(), data, offset)
        os.fsync(served.fileno())


def shut_down(side: Side) -> None:
    assert side.process is not None
    side.process.terminate()
    side.process.wait(DEADLINE_S)
    side.kill()


def is_refused_until_discarded(primary: Side, changed: Side) -> None:
    assert primary.call(do="resync", how="difference")["ok"]
    deadline = time.monotonic() + DEADLINE_S
    while "mirror discard" not in (status := primary.status()).get("verdict_reason", ""):
        assert status["stage"] == "alone"
        assert time.monotonic() < deadline
        time.sleep(0.01)
    assert changed.call(do="discard", confirm="md")["ok"]
    assert primary.call(do="resync", how="difference")["ok"]
    primary.wait(stage="both")
    assert primary.content() == changed.content()


@needs_engines
@pytest.mark.integration
def test_a_device_that_was_reset_to_a_snapshot_gets_no_partial_resync(tmp_path: Path) -> None:
    (folder := tmp_path / "engines").mkdir()
    with (
        device(tmp_path / "one") as one,
        device(tmp_path / "two") as two,
        pair(folder, size=SIZE, devices=(one, two)) as (a, b),
    ):
        a.promote()
        a.wait(stage="both")
        write(a, 0, b"monday")
        snapshot = b.content()
        write(a, 9 << 20, b"tuesday")
        shut_down(b)
        a.wait(stage="alone")
        b.start()  # the next engine must still know the last writes
        a.wait(stage="both")
        shut_down(b)
        a.wait(stage="alone")
        (tmp_path / "two").write_bytes(snapshot)
        b.start()
        is_refused_until_discarded(a, b)


@needs_engines
@pytest.mark.integration
def test_an_isolated_image_that_was_mounted_read_write_is_noticed(tmp_path: Path) -> None:
    with pair(tmp_path, size=SIZE) as (a, b):
        a.promote()
        a.wait(stage="both")
        a.attach(make=True)
        a.detach()
        assert b.call(do="isolate", seconds=600)["ok"]
        a.wait(stage="alone")
        subprocess.run(["mount", "-o", "loop", b.settings.data, b.mount], check=True)
        subprocess.run(["umount", b.mount], check=True)
        assert b.call(do="rejoin")["ok"]
        is_refused_until_discarded(a, b)


@needs_engines
@pytest.mark.integration
@pytest.mark.parametrize("changed", [False, True])
def test_a_changed_side_is_not_promoted(tmp_path: Path, changed: bool) -> None:
    with pair(tmp_path, size=SIZE) as (a, b):
        a.promote()
        a.wait(stage="both")
        write(a, 0, b"monday")
        assert a.call(do="stop")["ok"]
        for side in (a, b):
            shut_down(side)
            side.start()
        if changed:
            poke(Path(b.settings.data), 0, b"by hand")
            assert not b.call(do="prepare", named="")["ok"] or b.status()["header"]["fresh"]
            assert b.why_not() is not None
            return
        for primary in (b, a):  # the engines' own writes break no seal
            primary.promote()
            primary.wait(stage="both")
            write(primary, 0, primary.name.encode())
            assert primary.call(do="stop")["ok"]
