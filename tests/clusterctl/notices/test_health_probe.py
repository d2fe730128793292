"""The checks of `server-health`, on files in the kernel's formats."""

import os
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from reconciler.monitors.server_health import ServerHealth
from reconciler.probe import health

EDAC = "devices/system/edac/mc/mc0"
ZONE = "class/thermal/thermal_zone0"
CHIP = "class/hwmon/hwmon0"
NOW_US = int((time.monotonic() + 86400) * 1e6)


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a /sys in which this folder lies on LVM on the partition sda2."""
    for name, place in (("SYS", ""), ("PRESSURE", "pressure"), ("KERNEL_LOG", "kmsg")):
        monkeypatch.setattr(health, name, str(tmp_path / place))
    monkeypatch.setattr(health, "MEMORY", str(tmp_path / "meminfo"))
    (tmp_path / "meminfo").write_text("MemTotal:  1000 kB\nMemAvailable:  99 kB\n")
    monkeypatch.setattr(health, "_mount_of", lambda _: ("", []))
    for folder in ("dev/block", "dm-0/slaves", "sda/sda2/partition"):
        (tmp_path / folder).mkdir(parents=True)
    number = tmp_path.stat().st_dev
    (tmp_path / f"dev/block/{os.major(number)}:{os.minor(number)}").symlink_to(tmp_path / "dm-0")
    (tmp_path / "dm-0/slaves/sda2").symlink_to(tmp_path / "sda/sda2")
    return tmp_path


def examine(root: Path, free_space: str = "ignore", **more: Any) -> Any:
    checks = {"time": "ignore", "failedUnits": "ignore", "freeSpace": free_space}
    given = {"target": "server", "timing": "always", "checks": checks, "fileSystems": [str(root)]}
    return health.examine(ServerHealth.model_validate(given | more).model_dump())


@pytest.mark.parametrize(
    ("files", "found"),
    [
        ({f"{EDAC}/ue_count": 1}, "uncorrected errors: 1"),
        ({f"{EDAC}/ce_count": 101}, "corrected 101 errors"),
        ({f"{EDAC}/ce_count": 101, f"{EDAC}/seconds_since_reset": 200000}, ""),
        ({f"{CHIP}/temp1_crit": 100000, f"{CHIP}/temp1_input": 95000}, "is at 95 C"),
        ({f"{CHIP}/temp1_crit": 100000, f"{CHIP}/temp1_input": 94000}, ""),
        ({f"{CHIP}/temp1_crit": 0, f"{CHIP}/temp1_input": 40000}, ""),
        (
            {
                f"{ZONE}/trip_point_0_type": "critical",
                f"{ZONE}/trip_point_0_temp": 90000,
                f"{ZONE}/temp": 89000,
            },
            "critical is 90 C",
        ),
        ({"pressure": "some avg10=0 avg60=90.0\nfull avg10=90.0 avg60=1.00"}, ""),
        ({"pressure": "full avg10=0.00 avg60=31.00 avg300=0.00 total=1"}, "31 %"),
        ({"kmsg": f"3,9,{NOW_US},-;critical medium error, dev sda, sector 8"}, "sda, which holds"),
        ({"kmsg": f"3,9,{NOW_US},-;XFS (dm-0): log I/O error -5"}, "dm-0, which holds"),
        ({"kmsg": f"3,9,{NOW_US},-;I/O error, dev sdab, sector 8"}, ""),
        ({"pressure": "full avg10=0 avg60=31.00", "meminfo": "MemTotal: 9\nMemAvailable: 1"}, ""),
        ({f"{CHIP}/temp1_crit": 100000, f"{CHIP}/temp1_input": 255000}, ""),
        ({"kmsg": f"3,9,{NOW_US},-;timeout error, dev sda, sector 8"}, "sda, which holds"),
        ({"kmsg": f"3,9,{NOW_US},-;device offline error, dev sda, sector 8"}, "sda, which holds"),
        ({"kmsg": f"3,9,{NOW_US},-;critical target error, dev sda, op 0x1:(WRITE)"}, "sda, which"),
        ({"kmsg": f"3,9,{NOW_US},-;critical target error, dev sda, op 0x3:(DISCARD)"}, ""),
        ({"kmsg": "3,9,1,-;I/O error, dev sda, sector 8"}, ""),
        ({"fs/ext4/dm-0/last_error_time": 2**32}, "dm-0, which holds"),
    ],
)
def test_findings(root: Path, files: dict[str, object], found: str) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n")
    answer = examine(root, errorWindow=1)
    assert answer["healthy"] is not bool(found)
    assert found in answer["reason"]


def test_a_sensor_can_be_left_out_by_the_name_in_its_finding(root: Path) -> None:
    (root / CHIP).mkdir(parents=True)
    for name, text in (("name", "nct"), ("temp7_crit", "100000"), ("temp7_input", "127000")):
        (root / CHIP / name).write_text(text)
    assert examine(root)["reason"].startswith("nct/temp7_input is at 127 C")
    assert examine(root, ignoreSensors=["nct/temp7*"])["healthy"]


def test_a_burst_of_corrected_errors_counts_for_a_day_after_a_long_uptime(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (root / EDAC).mkdir(parents=True)
    (root / EDAC / "seconds_since_reset").write_text(str(200 * 86400))
    for hour, count, healthy in (
        (0, 500, True),
        (1, 600, True),
        (2, 9000, False),
        (25, 9000, False),
        (27, 9000, True),
        (28, 0, True),
        (29, 101, False),
    ):
        monkeypatch.setattr(health, "time", Mock(wraps=time, monotonic=lambda h=hour: h * 3600))
        (root / EDAC / "ce_count").write_text(str(count))
        health.note_corrected_errors()
        assert examine(root)["healthy"] is healthy, hour


def test_a_finding_moves_or_warns_as_the_spec_says(root: Path) -> None:
    assert examine(root, "move", minFree=2**60)["healthy"] is False
    warned = examine(root, "warn", minFree=2**60)
    assert (warned["healthy"], warned["warning"]) == (True, True)


def test_what_cannot_be_checked_is_said_and_moves_nothing(root: Path) -> None:
    answer = examine(root, fileSystems=["/vra"])
    assert (answer["healthy"], answer["reason"]) == (True, "/vra does not exist")
    assert "ecc: not checked" in answer["output"]


def test_the_clock_warns_and_hides_no_later_warning(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def look(state: int, min_free: int = 1) -> Any:
        library = SimpleNamespace(adjtimex=lambda _: state)
        monkeypatch.setattr(health.ctypes, "CDLL", lambda *_, **__: library)
        checks = {"failedUnits": "ignore", "freeSpace": "warn"}
        return examine(root, checks=checks, minFree=min_free)

    # Synchronised, before a leap second, not allowed to ask, not synchronised.
    assert [look(state)["warning"] for state in (0, 1, -1, 5)] == [False, False, False, True]
    assert (look(5)["healthy"], look(5)["reason"]) == (True, "the clock is not synchronised")
    assert [look(5, free)["result"] for free in (1, 2**60)] == ["time", "free-space,time"]
