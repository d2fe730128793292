"""A mirrored disk in a real lab: a counter, a power loss of its owner, and the way back."""

import contextlib
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.mirror.mirror_lab_setup import (
    SPECS,
    WAIT_S,
    _acknowledged,
    _count,
    _is_mounted,
    _mirror_log,
    _stored,
)
from tests.support.mirror.mirror_lab_setup import lab as lab
from tests.support.mirror.pair import usable

pytestmark = [
    pytest.mark.timeout(600),  # the first time-out counts
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]


def test_a_power_loss_of_the_owner_loses_no_acknowledged_row_and_the_way_back_works(
    lab: LabUnderTest, tmp_path: Path
) -> None:
    specs = tmp_path / "mirror.yaml"
    specs.write_text(SPECS)
    clusterctl("apply", "-f", str(specs))
    eventually(lambda: _is_mounted(lab, "n1"), "the disk is mounted on n1", WAIT_S)
    eventually(lambda: "mirror_in_sync" in _mirror_log(lab, "n1"), "in sync", WAIT_S)

    told = tmp_path / "told"
    counter = _count(lab, "n1", told)
    try:
        eventually(lambda: _acknowledged(told) > 50, "rows are written", WAIT_S)
        lab.lab("power", "n1", "off")
    finally:
        with contextlib.suppress(ProcessLookupError):
            counter.kill()
        counter.wait(30)
    acknowledged = _acknowledged(told)
    eventually(lambda: _is_mounted(lab, "n2"), "the disk is mounted on n2", WAIT_S)
    assert _stored(lab, "n2") >= acknowledged

    with contextlib.suppress(AssertionError):
        lab.lab("power", "n1", "on")  # the fence may already have switched it on
    eventually(lambda: "mirror_in_sync" in _mirror_log(lab, "n2"), "n1 caught up", WAIT_S)
    clusterctl("move", "group/db", "--to", "n1")
    eventually(lambda: _is_mounted(lab, "n1"), "the disk is mounted on n1 again", WAIT_S)
    assert not _is_mounted(lab, "n2")
    assert _stored(lab, "n1") >= acknowledged
