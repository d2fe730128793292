"""`make demo-data`, played to its end: a database loses no acknowledged row in a power loss."""

import re
from pathlib import Path

import pytest

from clusterctl.lab.demo import data
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, needs_lab
from tests.support.mirror.pair import usable

pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
    pytest.mark.skipif(
        not any(Path("/usr/lib/postgresql").glob("*/bin/initdb")), reason="no PostgreSQL here"
    ),
]


# overrides the time-out of all lab tests
@pytest.mark.timeout(1000)
def test_every_acknowledged_row_survives_a_power_loss_and_the_way_back(tmp_path: Path) -> None:
    lab = str(tmp_path / "lab")
    try:
        done = clusterctl("demo", "--data", "--dir", lab, timeout_s=800.0)
    finally:  # a demo that was killed at the timeout leaves its lab
        LabUnderTest(Path(lab)).down()
    assert "none is missing" in done.stdout
    assert "both sides are identical" in done.stdout
    assert "of 256 MiB were copied" in done.stdout
    assert re.search(r"^  row +\d+ +\+\d+ +client ", done.stdout, re.MULTILINE)
    counted = [
        int(number)
        for number in re.findall(
            r"^  (?:power loss|planned move).* all (\d+) are", done.stdout, re.M
        )
    ]
    assert counted[0] >= 200
    assert counted[1] > counted[0]
    assert data.EXAMPLE.is_dir()
