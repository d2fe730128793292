"""A first copy spares raw data that a sample of the disk does not show."""

import errno
import os
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.adapters.linux import bound_mirrors, mirror_bindings
from reconciler.adapters.linux.drbd import LinuxDrbd
from reconciler.mirror import content, listening
from reconciler.mirror.content import MIB
from reconciler.mirror.opening import open_disk
from reconciler.mirror.secondary import Refused, Secondary
from reconciler.mirror.settings import Settings
from reconciler.ports.host import HostError
from tests.reconciler.mirror.own_opening_setup import settings
from tests.support.mirror.bindings_setup import SIZE, plan, poke, state_directory

__all__ = ["settings", "state_directory"]

AT = 11 * MIB + 5
FOUND = f"unrecognised data at byte {AT}"


@pytest.fixture(autouse=True)
def small_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (content, listening):
        monkeypatch.setattr(module, "SCAN_BYTES", 4 * MIB)
    monkeypatch.setattr(bound_mirrors, "SCAN_S", 0.0)


def hide_data(path: Path) -> Path:
    path.write_bytes(bytes(SIZE))
    poke(path, AT, b"x")
    assert mirror_bindings.holds(str(path)) == ""
    return path


def test_the_own_engine_reads_the_whole_target(settings: Settings) -> None:
    path = hide_data(Path(settings.data))
    disk = open_disk(replace(settings, size=SIZE))
    target = listening.Listening(settings, disk, Mock(), Mock(), lambda: None, Mock(), Mock())

    def after_scan() -> Secondary | Refused:
        assert "is checking that its disk is blank" in str(target.admit(Mock(), 1, "b", SIZE))
        while target.continue_scan():
            pass
        return target.admit(Mock(), 1, "b", SIZE)

    assert FOUND in str(after_scan())
    poke(path, AT, b"\0")
    assert isinstance(after_scan(), Secondary)


def test_the_connection_is_kept_alive_while_the_disk_is_read(
    settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls, disk = Mock(), open_disk(settings)
    monkeypatch.setattr(listening, "describe", calls.describe)
    target = listening.Listening(settings, disk, Mock(), calls, lambda: None, Mock(), Mock())
    target.admit(Mock(), 1, "b", settings.size)
    assert [call[0] for call in calls.method_calls][-3:] == ["begin", "describe", "end"]


async def test_drbd_gets_a_target_only_after_all_of_it_was_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(LinuxDrbd, "ensure", started := AsyncMock())
    mirrors, path = bound_mirrors.BoundMirrors(tmp_path, None, "boot"), hide_data(tmp_path / "one")
    wanted = replace(plan(tmp_path), engine="drbd")
    for _ in range(5):
        await mirrors.ensure(wanted)
    view = await mirrors.view("a")
    assert view is not None
    assert (view.content, started.await_count) == (FOUND, 0)
    poke(path, AT, b"\0")
    for _ in range(2):
        await mirrors.ensure(wanted)
    assert started.await_count == 1


async def test_the_first_drbd_primary_does_not_wait_for_the_scan(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(LinuxDrbd, "ensure", started := AsyncMock())
    monkeypatch.setattr(LinuxDrbd, "has", lambda *_: started.called)
    monkeypatch.setattr(LinuxDrbd, "prepare", AsyncMock(return_value="first"))
    (tmp_path / "one").write_bytes(bytes(SIZE))
    mirrors = bound_mirrors.BoundMirrors(tmp_path, None, "boot")
    await mirrors.ensure(replace(plan(tmp_path), engine="drbd"))
    with pytest.raises(HostError, match="not chosen"):
        await mirrors.prepare("a", "another generation")
    assert await mirrors.prepare("a", "") == "first"


def test_a_failed_search_for_holes_does_not_mean_blank(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "one").write_bytes(b"invoices")
    with monkeypatch.context() as patch:
        patch.setattr(os, "lseek", Mock(side_effect=OSError(errno.EIO, "I/O error")))
        assert mirror_bindings.holds(str(tmp_path / "one"))
