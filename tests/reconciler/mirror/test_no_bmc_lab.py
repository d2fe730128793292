"""Failover without a BMC in a real lab: an ordinary group with a mirror, and armed watchdogs."""

from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.mirror.mirror_lab_setup import (
    SPECS,
    WAIT_S,
    _acknowledged,
    _count,
    _is_mounted,
    _stored,
    lab,
)
from tests.support.mirror.pair import usable

__all__ = ["lab"]

pytestmark = [
    pytest.mark.timeout(600),
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

WATCHDOG = "  watchdog: {device: /run/watchdog, timeout: 1s}\n  fencing:"


def _shown(*command: str) -> str:
    return clusterctl(*command, "-o", "json", check=False).stdout


def _is_in_sync() -> bool:
    return '"in-sync"' in _shown("mirror", "status", "data")


def _prepare(lab: LabUnderTest, tmp_path: Path) -> None:
    """Start the group first, and arm the watchdogs afterwards: it needs no move."""
    (tmp_path / "mirror.yaml").write_text(SPECS)
    clusterctl("apply", "-f", str(tmp_path / "mirror.yaml"))
    eventually(lambda: _is_mounted(lab, "n1"), "the disk is mounted on n1", WAIT_S)
    specs = lab.directory / "specs"
    for name in ("n1", "n2"):
        path = specs / f"{name}.yaml"
        path.write_text(path.read_text().replace("  fencing:", WATCHDOG))
    clusterctl("apply", str(specs))
    promised = ("events", "--name", "self_fencing_promised", "--server", "n1")
    eventually(lambda: "self_fencing_promised" in _shown(*promised), "n1 promised", WAIT_S)
    eventually(_is_in_sync, "in sync", WAIT_S)
    lab.lab("bmc", "n1", "dead")


@pytest.mark.parametrize("fault", ["plug", "isolation"])
def test_the_group_fails_over_with_every_acknowledged_row(
    lab: LabUnderTest, tmp_path: Path, fault: str
) -> None:
    """The writer is no resource of the group, so no kill list has it: only the mirror and the
    watchdog stand between it and the new owner."""
    _prepare(lab, tmp_path)
    told = tmp_path / "told"
    counter = _count(lab, "n1", told)
    try:
        eventually(lambda: _acknowledged(told) > 50, "rows are written", WAIT_S)
        if fault == "plug":
            lab.lab("power", "n1", "off")
        else:
            lab.lab("cut", "n1", "--network", "all")
        eventually(lambda: _is_mounted(lab, "n2"), "the disk is mounted on n2", WAIT_S)
        assert '"proof": "expired"' in _shown("get", "group/db")
        eventually(lambda: counter.poll() is not None, "the old writer has ended", WAIT_S)
    finally:
        counter.kill()
        counter.wait(30)
    assert _stored(lab, "n2") >= _acknowledged(told)
