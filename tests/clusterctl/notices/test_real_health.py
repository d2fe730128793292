"""Server health on a real file system and a real systemd, whose journal receives the notice."""

import os
import subprocess
from pathlib import Path

import pytest

from reconciler.monitors.server_health import ServerHealth
from reconciler.probe import health
from tests.clusterctl.notices.report_setup import unpacked
from tests.support.lab.lab_under_test import LabUnderTest, eventually, needs_systemd_lab
from tests.support.notices.given import document
from tests.support.notices.lab_setup import ctl, shared, sidecars

pytestmark = [*needs_systemd_lab, pytest.mark.long]
CHECKS = "{failedUnits: move, memoryPressure: ignore, time: ignore, freeSpace: ignore}"
SPECS = document("Notifier", "log", "{syslog: {}}") + document(
    "Monitor",
    "health",
    f"{{type: server-health, target: server, timing: always, interval: 2s, checks: {CHECKS},"
    " units: [broken]}",
)


def test_an_error_of_ext4_is_found(tmp_path: Path) -> None:
    image, place = tmp_path / "image", tmp_path / "mounted"
    place.mkdir()
    spec = ServerHealth(target="server", timing="always", file_systems=(str(place),))
    subprocess.run(["mkfs.ext4", "-q", image, "8M"], check=True)
    subprocess.run(["mount", "-o", "loop,errors=remount-ro", image, place], check=True)
    try:
        assert "read only: ok" in str(health.examine(spec.model_dump())["output"])
        number = place.stat().st_dev
        device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve().name
        Path(f"/sys/fs/ext4/{device}/trigger_fs_error").write_text("test")
        said = str(health.examine(spec.model_dump())["output"])
    finally:
        subprocess.run(["umount", place], check=True)
    assert f"{device}, which holds {place}, had errors" in said
    assert f"{place} is read-only" in said
    assert f"{place} has only" in said


def test_a_failed_unit_is_found_told_and_reported(tmp_path: Path) -> None:
    options = ("--systemd", "--servers", "1")
    with LabUnderTest.running(tmp_path / "d", *options, shown=[("events",)]) as lab:

        def is_told(text: str) -> bool:
            return text in lab.output("n1", "journalctl", "-t", "clusterctl")

        shared(lab, "specs.yaml").write_text(SPECS)
        ctl("apply", str(shared(lab, "specs.yaml")))
        lab.output("n1", "systemd-run", "--unit", "broken", "false")
        eventually(lambda: is_told("broken.service has failed"), "the notice", 90)
        lab.output("n1", "systemctl", "reset-failed")
        eventually(lambda: is_told("monitor recovered"), "the end of the trouble", 60)
        assert "SCHED_OTHER" in lab.output("n1", "chrt", "-p", *sidecars(lab, "n1"))
        ctl("report", "--file", str(tmp_path / "report"))
        assert "monitor_faulted" in unpacked(tmp_path / "report")["logs/n1/clusterctl-agent.log"]
