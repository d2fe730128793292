"""Metadata stays with its disk, whatever happens to names and paths."""

import asyncio
import json
import os
import shutil
import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import asdict, replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from reconciler.adapters.linux import loop_device
from reconciler.adapters.linux import mirror_bindings as bindings
from reconciler.adapters.linux.bound_mirrors import BoundMirrors
from reconciler.adapters.linux.drbd import LinuxDrbd
from reconciler.adapters.linux.mirrors import LinuxMirrors
from reconciler.mirror import resting
from reconciler.mirror.header import Header
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import EngineView, MirrorPlan
from tests.support.mirror.bindings_setup import SIZE, built, mkfs, plan, poke, write_metadata
from tests.support.mirror.bindings_setup import state_directory as state_directory

WRITTEN_KIB_AT = 1024 + 376


def test_swapped_names_keep_the_metadata_of_their_disks(tmp_path: Path) -> None:
    bindings.seal(built(plan(tmp_path, "a", "one")))
    built(plan(tmp_path, "b", "two"))
    for name, disk, former in (("a", "two", "b"), ("b", "one", "a")):
        header, _ = resting.look(bindings.bind(plan(tmp_path, name, disk)).metadata)
        assert (header.resource, header.current) == (name, f"generation-of-{former}")


def replace_by_copy(path: Path) -> None:
    path.write_bytes(path.rename(path.with_suffix(".old")).read_bytes())


@pytest.mark.parametrize(
    "change",
    [
        replace_by_copy,
        mkfs,
        lambda path: path.write_bytes(bytes(SIZE)),
        lambda path: poke(path, WRITTEN_KIB_AT, bytes(8)),
    ],
    ids=["copy", "reformatted", "erased", "older snapshot"],
)
def test_other_data_under_the_same_path_inherits_nothing(
    tmp_path: Path, change: Callable[[Path], object]
) -> None:
    binding = built(plan(tmp_path))
    poke(tmp_path / "one", WRITTEN_KIB_AT, b"\xff\xff")
    bindings.refresh(binding)
    change(tmp_path / "one")
    assert not Path(bindings.bind(plan(tmp_path)).metadata).exists()


def test_a_disk_that_returns_finds_its_metadata(tmp_path: Path) -> None:
    first = built(plan(tmp_path))
    assert built(plan(tmp_path, disk="two")).metadata != first.metadata
    assert bindings.bind(plan(tmp_path)).metadata == first.metadata


def test_writes_while_the_mirror_was_deleted_end_the_lineage(tmp_path: Path) -> None:
    bindings.seal(built(plan(tmp_path)))
    poke(tmp_path / "one", 8192, b"by hand")
    assert bindings.find(plan(tmp_path)) is None


def test_metadata_of_an_older_version_is_adopted_except_for_a_blank_disk(tmp_path: Path) -> None:
    wanted = plan(tmp_path)
    write_metadata(wanted.metadata, "a")
    (tmp_path / "one").touch()
    assert bindings.find(wanted) is None
    mkfs(tmp_path / "one")
    assert bindings.bind(wanted).metadata == wanted.metadata


@pytest.mark.parametrize("raw", [False, True])
def test_existing_data_must_fit(tmp_path: Path, raw: bool) -> None:
    if raw:
        (tmp_path / "one").write_bytes(b"raw")
    else:
        mkfs(tmp_path / "one")
    os.truncate(tmp_path / "one", SIZE if raw else SIZE // 2)  # only one of both sizes is too large
    with pytest.raises(HostError, match=f"takes {SIZE} bytes"):
        bindings.bind(replace(plan(tmp_path), size=SIZE // 2))


@pytest.mark.integration
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_an_image_that_is_still_in_use_is_refused(tmp_path: Path) -> None:
    mkfs(tmp_path / "one")
    device, held = loop_device.attach(str(tmp_path / "one"))
    try:
        with pytest.raises(HostError, match=f"in use through {device}"):
            bindings.bind(plan(tmp_path))
    finally:
        os.close(held)


async def test_drbd_gets_existing_data_only_with_consent_for_that_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(LinuxDrbd, "ensure", started := AsyncMock())
    mirrors, wanted = BoundMirrors(tmp_path, None, "boot"), replace(plan(tmp_path), engine="drbd")
    mkfs(tmp_path / "one")
    await mirrors.ensure(wanted)
    with pytest.raises(HostError, match="not chosen as the source"):
        await mirrors.prepare("a", "")
    assert started.await_count == 0
    await mirrors.ask("a", {"do": "discard", "confirm": "a"})
    assert started.await_count == 1
    mkfs(tmp_path / "one")
    await mirrors.ensure(wanted)
    assert started.await_count == 1


def without_primary(folder: Path) -> tuple[BoundMirrors, MirrorPlan]:
    mirrors = BoundMirrors(folder, None, "boot")
    mirrors.use_primaries(lambda _: False)
    return mirrors, replace(plan(folder), engine="drbd")


@pytest.mark.parametrize("exists", [False, True])
@pytest.mark.parametrize("reason", ["primary", "discard", "first start"])
async def test_drbd_does_not_fill_a_blank_disk_from_a_secondary(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, exists: bool, reason: str
) -> None:
    monkeypatch.setattr(LinuxDrbd, "ensure", started := AsyncMock())
    monkeypatch.setattr(LinuxMirrors, "prepare", AsyncMock())
    if exists:
        (tmp_path / "one").write_bytes(bytes(SIZE))
    for _ in range(2):  # the second one is a restarted agent
        mirrors, wanted = without_primary(tmp_path)
        await mirrors.ensure(wanted)
        view = await mirrors.view("a")
        assert (started.await_count, view.header.fresh, view.content) == (0, True, "")
    if reason == "primary":
        mirrors.use_primaries(lambda name: name == "a")
        await mirrors.ensure(wanted)
    elif reason == "discard":
        await mirrors.ask("a", {"do": "discard", "confirm": "a"})
    else:
        await mirrors.prepare("a", "")
    assert started.await_count == 1


async def test_a_blank_disk_that_waited_for_a_primary_is_read_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(LinuxDrbd, "ensure", started := AsyncMock())
    monkeypatch.setattr(bindings, "holds", lambda _: "")  # the sample misses the data
    (tmp_path / "one").write_bytes(bytes(SIZE))
    mirrors, wanted = without_primary(tmp_path)
    await mirrors.ensure(wanted)
    poke(tmp_path / "one", SIZE // 2, b"by hand")
    mirrors.use_primaries(lambda _: True)
    await mirrors.ensure(wanted)
    assert started.await_count == 0


def test_a_missing_device_is_not_held_as_a_blank_disk(tmp_path: Path) -> None:
    wanted = replace(plan(tmp_path), engine="drbd", data="/dev/disk/by-id/no-such-disk")
    assert not bindings.bind(wanted, may_fill=False).held


@pytest.mark.parametrize("by_copy", [False, True])
async def test_only_a_copy_may_replace_the_data_under_a_running_engine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, by_copy: bool
) -> None:
    header = Header("a", SIZE, "g1", fresh=False)
    view = AsyncMock(side_effect=lambda _: EngineView(False, 0, "", False, "", header, "boot"))
    monkeypatch.setattr(LinuxMirrors, "view", view)
    monkeypatch.setattr(LinuxMirrors, "ensure", started := AsyncMock())
    monkeypatch.setattr(LinuxMirrors, "quit", AsyncMock())
    mirrors, binding = BoundMirrors(tmp_path, None, "boot"), built(plan(tmp_path))
    for _ in range(2):
        await mirrors.ensure(plan(tmp_path))
    mkfs(tmp_path / "one")
    header = replace(header, consistent=not by_copy)
    await mirrors.ensure(plan(tmp_path))
    assert (started.call_args.args[0].metadata == binding.metadata) is by_copy


def test_a_mirror_that_an_older_version_deleted_leaves_no_lineage(tmp_path: Path) -> None:
    deleted, kept = plan(tmp_path), plan(tmp_path, "b", "two")
    for one in (deleted, kept):
        mkfs(Path(one.data))
        write_metadata(one.metadata, one.name)
    bindings.retire_unbound({kept.metadata})
    assert bindings.bind(deleted).metadata != deleted.metadata
    assert bindings.bind(kept).metadata == kept.metadata


def test_a_new_uuid_keeps_the_lineage(tmp_path: Path) -> None:
    binding = built(plan(tmp_path))
    subprocess.run(["tune2fs", "-U", "random", binding.data], check=True, capture_output=True)
    assert bindings.refresh(binding) is not None


def test_an_exact_copy_of_a_deleted_mirror_keeps_the_lineage(tmp_path: Path) -> None:
    bindings.seal(binding := built(plan(tmp_path)))
    shutil.copy2((tmp_path / "one").rename(tmp_path / "old"), tmp_path / "one")
    for _ in range(2):
        assert bindings.bind(plan(tmp_path)).metadata == binding.metadata


def test_the_fingerprint_is_kept_while_the_disk_is_absent(tmp_path: Path) -> None:
    bindings.seal(built(plan(tmp_path)))
    poke(away := (tmp_path / "one").rename(tmp_path / "away"), 8192, b"by hand")
    bindings.bind(plan(tmp_path))
    away.rename(tmp_path / "one")
    assert bindings.find(plan(tmp_path)) is None


def test_a_held_image_that_was_removed_is_created_again(tmp_path: Path) -> None:
    mkfs(tmp_path / "one")
    wanted = replace(plan(tmp_path), engine="drbd")
    assert bindings.bind(wanted).held
    away = (tmp_path / "one").rename(tmp_path / "away")
    assert not bindings.bind(wanted).held
    away.rename(tmp_path / "one")
    assert bindings.bind(wanted).held


@pytest.mark.integration
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_an_incomplete_clone_of_a_device_inherits_nothing(tmp_path: Path) -> None:
    link, whole, clone = tmp_path / "one", tmp_path / "whole", tmp_path / "clone"
    with ExitStack() as stack:

        def plug_in(image: Path) -> None:
            device, held = loop_device.attach(str(image))
            stack.callback(os.close, held)
            link.unlink(missing_ok=True)
            link.symlink_to(device)

        mkfs(whole)
        plug_in(whole)
        bindings.seal(built(plan(tmp_path)))
        assert bindings.find(plan(tmp_path, "renamed")) is not None
        clone.write_bytes(link.read_bytes()[: 1 << 20].ljust(SIZE, b"\0"))
        plug_in(clone)
        assert bindings.find(plan(tmp_path)) is None


async def test_a_side_that_has_just_lost_its_lineage_is_not_reported_as_blank(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    header = Header("a", SIZE, "g1", fresh=False)
    view = AsyncMock(side_effect=lambda _: EngineView(False, 0, "", False, "", header, "boot"))
    monkeypatch.setattr(LinuxMirrors, "view", view)
    monkeypatch.setattr(LinuxMirrors, "ensure", AsyncMock())
    monkeypatch.setattr(LinuxMirrors, "quit", AsyncMock())
    built(plan(tmp_path))
    await (mirrors := BoundMirrors(tmp_path, None, "boot")).ensure(plan(tmp_path))
    header = Header("a", SIZE, "new")
    assert not (await mirrors.view("a")).inspected
    await mirrors.ensure(plan(tmp_path))
    assert "ext4" in (await mirrors.view("a")).content


async def test_a_disk_gets_its_new_name_only_after_the_old_engine_has_sealed_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A fingerprint that is written later would outlive the start, and never match again."""
    binding, running, has_ended = built(plan(tmp_path)), {"a"}, asyncio.Event()
    (folder := tmp_path / "mirrors/a").mkdir(parents=True)
    (folder / "settings.json").write_text(json.dumps(asdict(plan(tmp_path))))
    view = EngineView(False, 0, "", False, "", Header("a", SIZE, "g1", fresh=False), "boot")
    may_seal, order = asyncio.Event(), []

    async def end(name: str) -> None:
        running.discard(name)
        has_ended.set()
        await may_seal.wait()

    async def look(name: str) -> EngineView | None:
        if name == "a" and has_ended.is_set():
            may_seal.set()  # the new name has seen that the engine is gone
        return view if name in running else None

    plain_seal, plain_bind = bindings.seal, bindings.bind
    monkeypatch.setattr(bindings, "seal", lambda one: (plain_seal(one), order.append("seal")))
    monkeypatch.setattr(bindings, "bind", lambda one, **_: order.append("bind") or plain_bind(one))
    monkeypatch.setattr(LinuxMirrors, "view", AsyncMock(side_effect=look))
    monkeypatch.setattr(LinuxMirrors, "quit", AsyncMock(side_effect=end))
    monkeypatch.setattr(LinuxMirrors, "ensure", AsyncMock())
    mirrors = BoundMirrors(tmp_path, None, "boot")
    monkeypatch.setattr(mirrors, "_retire_if_reset", AsyncMock())
    ending = asyncio.create_task(mirrors.quit("a"))
    await has_ended.wait()
    await asyncio.gather(mirrors.ensure(plan(tmp_path, "b")), ending)
    assert order == ["seal", "bind"]
    assert not binding.seal.exists()


def test_a_fingerprint_does_not_stay_beside_a_running_engine(tmp_path: Path) -> None:
    bindings.seal(binding := built(plan(tmp_path)))
    poke(tmp_path / "one", 8192, b"by the engine")
    bindings.refresh(binding)
    assert bindings.find(plan(tmp_path)) is not None


@pytest.mark.parametrize(("is_new", "size"), [(False, 2 * SIZE), (True, 2 * SIZE), (False, SIZE)])
async def test_an_older_secondary_is_restarted_before_its_device_grows(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_new: bool, size: int
) -> None:
    header, details = Header("a", SIZE, "g1", fresh=False), {"room": size, "checks_growth": is_new}
    view = EngineView(False, 0, "", False, "", header, "boot", details)
    monkeypatch.setattr(LinuxMirrors, "view", AsyncMock(return_value=view))
    monkeypatch.setattr(LinuxMirrors, "ensure", started := AsyncMock())
    monkeypatch.setattr(LinuxMirrors, "quit", ended := AsyncMock())
    mirrors, binding = BoundMirrors(tmp_path, None, "boot"), built(plan(tmp_path))
    await mirrors.ensure(plan(tmp_path))
    ended.reset_mock()
    await mirrors.ensure(replace(plan(tmp_path), size=size))
    assert ended.called is (not is_new and size > SIZE)
    assert started.call_args.args[0].metadata == binding.metadata
