"""mkfs runs only after everything that it may overwrite was read and is zero."""

import asyncio
import os
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest

from reconciler import patience
from reconciler.adapters.linux import blank, zero_scan
from reconciler.binding import BoundDriver
from reconciler.ports.driver import ResourceError
from reconciler.ports.host import HostError
from reconciler.ports.volumes import Scanned
from reconciler.resources import _scanning
from tests.reconciler.resources.disk_times_setup import COMMON, HEAD, TYPES
from tests.support.mirror.volumes_setup import TEXT as VOLUMES
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import Recorder, driver_of, permit, resource_from

MIB = 1 << 20
AT = 11 * MIB + 5
TEXTS = {kind: f"{HEAD}  type: {kind}\n{COMMON}{more}" for kind, more in TYPES.items()}
TEXTS["volumes"] = VOLUMES
each_kind = pytest.mark.parametrize("kind", TEXTS)


@pytest.fixture
def image(tmp_path: Path) -> Path:
    path = tmp_path / "disk"
    path.touch()
    os.truncate(path, 400 * MIB)
    return path


@pytest.fixture
def host(image: Path, monkeypatch: pytest.MonkeyPatch) -> MemoryHost:
    """Return a host whose disks look blank, and whose scans read the image."""
    found = MemoryHost()
    found.volumes.blank = True
    monkeypatch.setattr(found.volumes, "scan", lambda _, *part: zero_scan.scan(str(image), *part))
    return found


def driver_for(kind: str, host: MemoryHost) -> BoundDriver:
    return driver_of(resource_from(TEXTS[kind]), host, format_consent="first")


def put(image: Path, at: int, data: bytes) -> None:
    with image.open("r+b") as file:
        os.pwrite(file.fileno(), data, at)


@each_kind
async def test_raw_data_anywhere_prevents_mkfs(kind: str, host: MemoryHost, image: Path) -> None:
    at = 50 * MIB + 5
    put(image, at, b"x")
    assert await blank.is_blank(str(image))
    driver = driver_for(kind, host)
    with pytest.raises(ResourceError, match=r"has data at byte \d+, so no file") as refusal:
        await driver.activate(permit(5))
    assert (refusal.value.retry, refusal.value.everywhere, host.volumes.made) == (False, True, [])
    put(image, at, b"\0")
    await driver.activate(permit(6))  # with the same consent
    await driver.close()
    assert host.volumes.made


@pytest.mark.parametrize(("room", "program"), [(0, "fallocate -p"), (MIB, "blkdiscard -f -z")])
async def test_the_refusal_says_how_to_zero_only_the_volume_with_data(
    host: MemoryHost, image: Path, room: int, program: str
) -> None:
    host.mirrors.details = {"room": room}
    put(image, AT, b"x")
    command = f"{program} -o {AT - 5} -l {5 * MIB} /var/lib/data.img"
    with pytest.raises(ResourceError, match=f"volume wal .* byte {AT}, .*`{command}`"):
        await driver_for("volumes", host).activate(permit(5))
    assert len(host.volumes.made) == 2


@each_kind
async def test_a_used_consent_is_refused_without_a_scan(
    kind: str, host: MemoryHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    driver = driver_for(kind, host)
    host.consents.noted[driver.place.name] = ("first",)
    monkeypatch.setattr(host.volumes, "scan", scan := AsyncMock())
    with pytest.raises(ResourceError, match="used before"):
        await driver.activate(permit(5))
    scan.assert_not_called()


async def test_an_interrupted_scan_keeps_the_consent_and_begins_again(
    host: MemoryHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    steps = [Scanned(1, 1), Scanned(17 * MIB, 32 * MIB), HostError("gone")]
    monkeypatch.setattr(host.volumes, "scan", AsyncMock(side_effect=steps))
    driver = driver_for("volumes", host)
    with pytest.raises(ResourceError, match="gone"):
        await driver.activate(permit(5))
    assert (host.volumes.made, host.consents.noted) == ([], {"data": ()})
    monkeypatch.setattr(host.volumes, "scan", scan := AsyncMock(return_value=Scanned(1, 1)))
    await driver.activate(permit(5))
    await driver.close()
    assert sorted(call.args[1] // MIB for call in scan.call_args_list) == [0, 16, 37]


async def test_progress_is_shown_and_extends_the_timeout(
    host: MemoryHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_scanning, "FIRST_EVENT_S", 0.0)
    steps = [Scanned(offset, 4) for offset in (1, 2, 3, 4)]
    monkeypatch.setattr(host.volumes, "scan", AsyncMock(side_effect=steps))
    place, shown = driver_for("volumes", host).place, list[Any]()
    with patience.reporting(shown.append):
        async with patience.limited(0):
            await _scanning.scan(place, "data", "disk", 3600)
            await asyncio.sleep(0.001)
    assert shown[:3] == [f"checking that data is blank ({part}%)" for part in (25, 50, 75)]
    assert isinstance(place.events, Recorder)
    assert [(name, more["percent"]) for name, more in place.events.events] == [
        ("disk_scanning", 50)
    ]


async def test_a_scan_goes_in_steps_up_to_the_last_byte(
    image: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(zero_scan, "STEP_S", 0.0)
    os.truncate(image, 0)
    put(image, 0, bytes(MIB + 700) + b"x")
    assert await zero_scan.scan(str(image), 0, None) == Scanned(MIB, MIB + 701)
    assert (await zero_scan.scan(str(image), MIB + 3, None)).data_at == MIB + 700
    with pytest.raises(HostError, match="ends before"):
        await zero_scan.scan(str(image), 0, 2 * MIB)
