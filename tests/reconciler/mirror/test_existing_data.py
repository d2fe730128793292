"""The guards of the own engine and of the driver against overwriting data of unknown lineage."""

import json
import zlib
from dataclasses import replace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.mirror import dialing
from reconciler.mirror.copying import Copying
from reconciler.mirror.decide.lineage import Meeting, compare
from reconciler.mirror.header import Header
from reconciler.mirror.listening import Listening
from reconciler.mirror.opening import open_disk
from reconciler.mirror.secondary import Refused, Secondary
from reconciler.mirror.settings import SHARED_METADATA, Settings
from reconciler.mirror.wire import Message, Op
from reconciler.ports.driver import PermitExpired, ResourceError
from reconciler.ports.mirrors import EngineView
from tests.reconciler.mirror.own_opening_setup import SIZE, settings
from tests.support.mirror.mirror_disk_setup import TEXT
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit, permit_for, resource_from

__all__ = ["settings"]


@pytest.mark.parametrize("shared", [False, True], ids=["mirror-disk", "hybrid-disk"])
def test_a_first_copy_over_data_needs_consent(settings: Settings, shared: bool) -> None:
    with open(settings.data, "wb") as file:  # noqa: PTH123
        file.truncate(SIZE + SHARED_METADATA * shared)
    disk = open_disk(replace(settings, shared=shared))

    def admitted() -> Secondary | Refused:
        listening = Listening(settings, disk, Mock(), Mock(), lambda: None, Mock(), Mock())
        return listening.admit(Mock(), 1, "b", SIZE)

    assert isinstance(admitted(), Secondary)
    disk.data.write(11 << 20, b"invoices")
    assert f"unrecognised data at byte {11 << 20}" in str(admitted())
    disk.metadata.save(discard=True)
    assert isinstance(admitted(), Secondary)


@pytest.mark.parametrize("discard", [False, True])
def test_an_older_engine_is_guarded_by_the_primary(
    settings: Settings, discard: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dialing, "proves", Mock(return_value=True))
    monkeypatch.setattr(Settings, "keys", Mock())
    dialer = dialing.Dialing(settings, Mock(), primary := Mock(), Mock())
    dialer.channel = Mock()
    header = Header("data", SIZE, "new", discard=discard)
    state = json.dumps({"header": header.to_json(), "blank": False}).encode()
    payload = len(state).to_bytes(4, "little") + state + zlib.compress(b"")
    dialer._message(Message(Op.STATE, memoryview(payload), 0, 0))
    assert primary.connected.called is discard


def test_a_disk_that_returns_during_the_copy_to_its_replacement_gets_everything(
    settings: Settings,
) -> None:
    disk = open_disk(settings)
    old, new = Header("data", SIZE, "g1", fresh=False), Header("data", SIZE, "new")
    disk.metadata.replace(old.with_generation("g2"))
    Copying(disk).mark(compare(disk.metadata.header, new, 1), new, b"", blank=True)
    assert compare(disk.metadata.header, old, 1).meeting is Meeting.FULL


@pytest.mark.parametrize(
    ("found", "reason"),
    [
        ({"file_systems": ((0, 256 << 20),)}, "volume b would begin inside an existing file"),
        ({"disk": "/var/lib/other.img"}, "the mirror engine uses /var/lib/other.img"),
    ],
)
async def test_a_disk_that_does_not_fit_the_spec_is_not_formatted(
    found: dict[str, Any], reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = MemoryHost()
    host.volumes.blank, plain = True, host.mirrors.view

    async def view(name: str) -> EngineView | None:
        return replace(seen, **found) if (seen := await plain(name)) else None

    monkeypatch.setattr(host.mirrors, "view", view)
    volumes = [{"name": name, "size": "128MiB", "mountPoint": f"/srv/{name}"} for name in "ab"]
    text = TEXT.replace("mountPoint: /srv/data", f"volumes: {json.dumps(volumes)}")
    with pytest.raises(ResourceError, match=reason):
        await driver_of(resource_from(text), host, format_consent="yes").activate(permit(5))
    assert host.volumes.made == []


async def test_the_disk_that_had_this_name_before_is_not_mounted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    host, header = MemoryHost(), Header("data", SIZE, "g1", fresh=False)
    view = EngineView(True, 5, "", False, "/run/data", header, "boot", disk="/var/lib/other.img")
    monkeypatch.setattr(host.mirrors, "view", AsyncMock(return_value=view))
    monkeypatch.setattr(host.volumes, "attach", attach := AsyncMock())
    driver = driver_of(resource_from(TEXT), host)
    with pytest.raises(PermitExpired):
        await driver.spec.activate(driver.place, permit_for(1, 5))
    attach.assert_not_called()
